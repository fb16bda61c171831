//! Answers and refusals, with the headers that all of them carry.

use crate::net::http::Body;
use crate::net::message::AdminResponse;
use hyper::header::{self, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;
use serde_json::json;

/// Nothing comes from another host, no text becomes markup or code, and no other page frames this one.
const POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'";

pub(super) type Answer = Result<Response<Body>, Refusal>;

/// Why there is no answer, and the next step.
#[derive(Debug)]
pub(super) struct Refusal(pub(super) StatusCode, String);

impl Refusal {
    pub(super) fn new(status: StatusCode, why: impl ToString) -> Self {
        Self(status, why.to_string())
    }

    pub(super) fn bad(why: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, why)
    }

    pub(super) fn forbidden(why: impl ToString) -> Self {
        Self::new(StatusCode::FORBIDDEN, why)
    }

    pub(super) fn missing(why: impl ToString) -> Self {
        Self::new(StatusCode::NOT_FOUND, why)
    }

    pub(super) fn unavailable(why: impl ToString) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, why)
    }

    /// The node did not say what it was asked.
    pub(super) fn unanswered(response: AdminResponse) -> Self {
        match response {
            AdminResponse::Failed(why) => Self::unavailable(why),
            _ => Self::unavailable("the config group gave an unexpected answer"),
        }
    }

    pub(super) fn response(self) -> Response<Body> {
        let mut response = document(&json!({ "error": self.1 }));
        *response.status_mut() = self.0;
        if self.0 == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static(r#"Basic realm="eraft", charset="UTF-8""#);
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
        }
        response
    }
}

pub(super) fn respond(kind: &str, body: Body) -> Response<Body> {
    let response = Response::builder()
        .header(header::CONTENT_TYPE, kind)
        .header(header::CACHE_CONTROL, "no-store")
        .header(header::CONTENT_SECURITY_POLICY, POLICY)
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        // Or nginx would hold events back.
        .header("x-accel-buffering", "no");
    response.body(body).expect("names and values that HTTP has")
}

pub(super) fn document(document: &impl Serialize) -> Response<Body> {
    respond("application/json", Body::Whole((line(document) + "\n").into()))
}

/// As JSON, on one line.
pub(super) fn line(document: &impl Serialize) -> String {
    serde_json::to_string(document).expect("numbers, texts, lists and maps by them are JSON")
}
