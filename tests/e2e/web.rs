//! HTTP as users speak it: by `curl`, and by a headless Chromium that is driven over WebDriver.

use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::keeper::Keeper;
use crate::{outside, port};

const LIMIT: Duration = Duration::from_secs(90);

/// The status, 0 without an answer, and the body if it is JSON.
pub(crate) fn curl(url: &str, more: &[&str]) -> (u16, Value) {
    let mut command = Command::new("curl");
    command.args(["--silent", "--noproxy", "*", "--write-out", "\n%{http_code}", url]).args(more);
    let text = String::from_utf8(outside::run(&mut command, LIMIT).stdout).expect("text");
    let (body, status) = text.rsplit_once('\n').expect("a last line");
    (status.parse().expect("a status"), serde_json::from_str(body).unwrap_or_default())
}

pub(crate) fn post(url: &str, body: &Value, more: &[&str]) -> (u16, Value) {
    curl(url, &[&["-H", "Content-Type: application/json", "-d", &body.to_string()], more].concat())
}

/// Looks until what is seen is right.
#[track_caller]
pub(crate) fn until<T: std::fmt::Debug>(look: impl Fn() -> T, is_right: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + LIMIT;
    loop {
        let seen = look();
        if is_right(&seen) {
            return seen;
        }
        assert!(Instant::now() < deadline, "it stays {seen:?}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// A browser that can reach nothing but 127.0.0.1.
pub(crate) struct Browser {
    driver: Child,
    keeper: Option<Keeper>,
    session: String,
    _folder: tempfile::TempDir,
}

impl Browser {
    /// Starts one, if it is installed.
    pub(crate) fn start() -> Option<Browser> {
        outside::find("curl")?;
        let (port, folder) = (port::one(), tempfile::tempdir().expect("a temporary folder"));
        let mut driver = Command::new(outside::find("chromedriver")?);
        driver.arg(format!("--port={port}")).env("TMPDIR", folder.path()).process_group(0);
        let driver = driver.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        let keeper = Some(Keeper::start(driver.id(), Some(folder.path())));
        let session = format!("http://127.0.0.1:{port}");
        let mut browser = Browser { driver, keeper, session, _folder: folder };
        until(|| curl(&format!("{}/status", browser.session), &[]).0, |status| *status == 200);
        let args = [
            "--headless",
            // Its sandbox does not start for root.
            "--no-sandbox",
            "--disable-dev-shm-usage",
            // So that it ends with its driver.
            "--remote-debugging-pipe",
            "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ];
        let wanted = json!({ "goog:chromeOptions": { "args": args }, "acceptInsecureCerts": true });
        let made = browser.call("session", json!({ "capabilities": { "alwaysMatch": wanted } }));
        browser.session += &format!("/session/{}", made["sessionId"].as_str().expect("its name"));
        browser.call("timeouts", json!({ "implicit": LIMIT.as_millis() / 2 }));
        Some(browser)
    }

    #[track_caller]
    fn call(&self, path: &str, body: Value) -> Value {
        let (status, mut answer) = post(&format!("{}/{path}", self.session), &body, &[]);
        assert_eq!(status, 200, "{path} {body}: {}", answer["value"]["message"]);
        answer["value"].take()
    }

    pub(crate) fn open(&self, url: &str) {
        self.call("url", json!({ "url": url }));
    }

    pub(crate) fn set_width(&self, width: u32) {
        let params =
            json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        self.call(
            "goog/cdp/execute",
            json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": params }),
        );
    }

    pub(crate) fn evaluate(&self, expression: &str) -> Value {
        self.call("execute/sync", json!({ "script": format!("return {expression}"), "args": [] }))
    }

    /// Waits until the page says this.
    #[track_caller]
    pub(crate) fn shows(&self, text: &str) {
        let has_it = |all: &Value| all.as_str().is_some_and(|all| all.contains(text));
        until(|| self.evaluate("document.body.innerText"), has_it);
    }

    /// Types into the first element on this XPath, once there is one; `\n` is Enter.
    #[track_caller]
    pub(crate) fn press(&self, path: &str, keys: &str) {
        let found = self.call("element", json!({ "using": "xpath", "value": path }));
        let id = found.as_object().and_then(|found| found.values().next()?.as_str());
        self.call(&format!("element/{}/value", id.expect("an element")), json!({ "text": keys }));
    }

    /// Uses a link or a button by keyboard.
    #[track_caller]
    pub(crate) fn choose(&self, label: &str) {
        self.press(&format!("(//a|//button)[.='{label}']"), "\n");
    }

    /// What went wrong in the page, but for requests that failed.
    pub(crate) fn errors(&self) -> Vec<Value> {
        let log = self.call("se/log", json!({ "type": "browser" }));
        let lines = log.as_array().expect("a list").iter();
        lines
            .filter(|line| line["level"] == "SEVERE" && line["source"] != "network")
            .cloned()
            .collect()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = killpg(Pid::from_raw(self.driver.id().cast_signed()), Signal::SIGKILL);
        let _ = self.driver.wait();
        if let Some(keeper) = self.keeper.take() {
            keeper.dismiss();
        }
    }
}
