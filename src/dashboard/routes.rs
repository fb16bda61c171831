//! Which path answers what.

use super::answer::{Answer, Refusal, document, respond};
use super::attempts::Attempts;
use super::door::{Door, Visitor, check_origin};
use super::local::Local;
use super::survey::Survey;
use super::{change, events, overview, summary};
use crate::ids::{Bucket, GroupId, TableVersion};
use crate::limits::BUCKETS;
use crate::net::http::{Body, CONNECTION_TIMEOUT, HTTP_CONNECTIONS_MAX, Site};
use crate::net::message::{AdminRequest, AdminResponse};
use crate::report::{history, moves, number, query, stop};
use crate::shard::{ConfigReply, bucket_of};
use bytes::Bytes;
use hyper::header::{ALLOW, HeaderValue};
use hyper::{Method, Request, StatusCode, Uri};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// Pages that are open at a time; the other connections are left for probes and questions.
const VIEWERS_MAX: usize = HTTP_CONNECTIONS_MAX / 2;
/// Versions in the history, unless a number is given.
const VERSIONS: u32 = 20;
/// A refusal has to leave while its connection lives. A node would ask a group without a leader for longer.
const ANSWER_TIME: Duration = CONNECTION_TIMEOUT.saturating_sub(Duration::from_secs(2));
const LATE: &str = "the cluster has not answered in time; see `eraftctl status`. A change may still happen: see the history";

const SCRIPT: &str = "text/javascript; charset=utf-8";
/// Path, type, content.
const FILES: [(&str, &str, &str); 10] = [
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/style.css", "text/css; charset=utf-8", include_str!("page/style.css")),
    ("/icon.svg", "image/svg+xml", include_str!("page/icon.svg")),
    ("/main.js", SCRIPT, include_str!("page/main.js")),
    ("/parts.js", SCRIPT, include_str!("page/parts.js")),
    ("/state.js", SCRIPT, include_str!("page/state.js")),
    ("/charts.js", SCRIPT, include_str!("page/charts.js")),
    ("/overview.js", SCRIPT, include_str!("page/overview.js")),
    ("/details.js", SCRIPT, include_str!("page/details.js")),
    ("/buckets.js", SCRIPT, include_str!("page/buckets.js")),
];

/// The dashboard of one node.
#[derive(Clone)]
pub struct Dashboard {
    survey: Arc<Survey>,
    seats: Arc<Semaphore>,
    runtime: Handle,
}

impl Dashboard {
    /// One that does all its work on `runtime`.
    #[must_use]
    pub fn new(local: Arc<dyn Local>, runtime: Handle) -> Self {
        let survey = Arc::new(Survey::new(local));
        runtime.spawn(survey.clone().tidy());
        Self { survey, seats: Arc::new(Semaphore::new(VIEWERS_MAX)), runtime }
    }

    /// What a port serves of it.
    #[must_use]
    pub fn behind(&self, door: Door) -> Site {
        let runtime = self.runtime.clone();
        let shared = Arc::new((self.clone(), door, Attempts::default()));
        Arc::new(move |request, from| {
            let shared = shared.clone();
            runtime.spawn(async move {
                let (dashboard, door, attempts) = &*shared;
                let answer = async {
                    let visitor = door.admit(request.headers(), from, attempts)?;
                    dashboard.answer(visitor, &request).await
                };
                let answer = tokio::time::timeout(ANSWER_TIME, answer).await;
                answer
                    .unwrap_or_else(|_| Err(Refusal::unavailable(LATE)))
                    .unwrap_or_else(Refusal::response)
            })
        })
    }

    /// Of each group that has a leader: how many entries it has committed, and its size.
    pub async fn commits_and_bytes(&self) -> Vec<(GroupId, u64, u64)> {
        let survey = self.survey.clone();
        let look = self.runtime.spawn(async move { survey.look().await }).await;
        let groups = look.iter().flat_map(|look| &look.status.groups);
        let led = groups.filter(|group| group.leader.is_some());
        led.map(|group| (GroupId(group.id), group.commit, group.bytes)).collect()
    }

    async fn answer(&self, visitor: Visitor, request: &Request<Bytes>) -> Answer {
        let path = request.uri().path();
        match (matches!(path, "/api/v1/plan" | "/api/v1/change"), request.method()) {
            (true, &Method::POST) => check_origin(request.headers())?,
            (true, _) => return wrong_method("POST"),
            (false, &Method::GET | &Method::HEAD) => {}
            (false, _) => return wrong_method("GET,HEAD"),
        }
        if let Some((_, kind, content)) = FILES.into_iter().find(|file| file.0 == path) {
            return Ok(respond(kind, Body::Whole(content.into())));
        }
        let survey = &self.survey;
        match path.split('/').skip(1).collect::<Vec<_>>()[..] {
            ["api", "v1", "plan"] => change::plan(survey, request.body()).await,
            ["api", "v1", "change"] => {
                change::carry_out(survey, request.body(), visitor.author()?).await
            }
            ["api", "v1", "events"] => {
                let full = |_| Refusal::unavailable("this node has too many viewers; ask another");
                let seat = self.seats.clone().try_acquire_owned().map_err(full)?;
                Ok(events::stream(survey.clone(), visitor.read_only, seat))
            }
            ["api", "v1", ref rest @ ..] => read(survey, rest, request.uri()).await,
            ["api", part @ ("dashboard" | "topology" | "metrics")] => summarize(survey, part).await,
            _ => Err(no_such_path()),
        }
    }
}

async fn read(survey: &Arc<Survey>, path: &[&str], uri: &Uri) -> Answer {
    Ok(match path {
        ["status"] => document(&survey.look().await.status),
        ["overview"] => document(&overview::overview(&*survey.look().await)),
        ["groups"] => document(&overview::groups(&*survey.look().await)),
        ["groups", id] => {
            let (id, look) = (number::group(id).map_err(Refusal::bad)?, survey.look().await);
            let group = look.status.groups.iter().find(|group| group.id == id.0);
            document(group.ok_or_else(|| Refusal::missing(format!("there is no group {}", id.0)))?)
        }
        ["nodes", id, "can-stop"] => {
            // Somebody acts on this, and may have stopped another node a moment ago.
            let (id, look) = (number::node(id).map_err(Refusal::bad)?, survey.fresh_look().await);
            if !look.table()?.nodes.contains_key(&id) {
                return Err(Refusal::missing(format!("there is no node {}", id.0)));
            }
            document(&stop::document(id, look.health().obstacles(id)))
        }
        ["moves"] => {
            let look = survey.look().await;
            document(&moves::document(look.table()?, &look.said))
        }
        ["buckets"] => {
            let look = survey.look().await;
            let counts = survey.counts(&look).await;
            let keys: Vec<_> = (0..BUCKETS).map(|bucket| counts.get(&Bucket(bucket))).collect();
            document(&json!({ "ranges": overview::ranges(&look), "keys": keys }))
        }
        ["locate"] => {
            let key = parameter(uri, "key").ok_or_else(|| Refusal::bad("which one? ?key=NAME"))?;
            let (bucket, key) = (bucket_of(&key), String::from_utf8_lossy(&key));
            let group = survey.local.table().and_then(|table| table.group_of(bucket));
            document(&json!({ "key": key, "bucket": bucket, "group": group }))
        }
        ["series"] => document(&overview::series(survey.samples().await)),
        ["query"] => {
            let version = numeric(uri, "version")?.map(TableVersion);
            document(&query::document(&change::table(survey, version).await?))
        }
        ["history"] => document(&versions(survey, uri).await?),
        _ => return Err(no_such_path()),
    })
}

async fn versions(survey: &Survey, uri: &Uri) -> Result<history::Document, Refusal> {
    let until = numeric(uri, "until")?.map(TableVersion);
    let count = numeric(uri, "count")?.unwrap_or(VERSIONS);
    match survey.ask(AdminRequest::History { until, count }).await {
        AdminResponse::Config(ConfigReply::History(links)) => Ok(history::document(links)),
        other => Err(Refusal::unanswered(other)),
    }
}

async fn summarize(survey: &Arc<Survey>, part: &str) -> Answer {
    let look = survey.look().await;
    let metrics = summary::metrics(&look, look.table()?);
    if part == "metrics" {
        return Ok(document(&metrics));
    }
    let topology = summary::topology(&look, look.table()?, &*survey.counts(&look).await);
    Ok(if part == "topology" {
        document(&topology)
    } else {
        document(&summary::Both { topology, metrics })
    })
}

/// As forms write it; as bytes, since a key need not be text.
fn parameter(uri: &Uri, name: &str) -> Option<Vec<u8>> {
    let mut given = uri.query()?.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let (_, value) = given.find(|(key, _)| *key == name)?;
    Some(percent_encoding::percent_decode_str(&value.replace('+', " ")).collect())
}

fn numeric<T: std::str::FromStr>(uri: &Uri, name: &str) -> Result<Option<T>, Refusal> {
    let parsed =
        parameter(uri, name).map(|text| String::from_utf8_lossy(&text).parse()).transpose();
    parsed.map_err(|_| Refusal::bad(format!("{name} is a whole number")))
}

fn no_such_path() -> Refusal {
    Refusal::missing("no such path; try /, or /api/v1/status")
}

fn wrong_method(allowed: &'static str) -> Answer {
    let refusal =
        Refusal::new(StatusCode::METHOD_NOT_ALLOWED, format!("this path takes {allowed}"));
    let mut response = refusal.response();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    Ok(response)
}
