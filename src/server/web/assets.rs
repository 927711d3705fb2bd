//! The style sheet, the scripts and the icon, which are compiled into the program.

use std::sync::LazyLock;

use synod_lab::diagram::svg;
use xxhash_rust::xxh64::xxh64;

use crate::rpc::http::{Reply, Request};

struct Asset {
    path: &'static str,
    content_type: &'static str,
    body: &'static str,
}

const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

static DIAGRAM_STYLE: LazyLock<String> = LazyLock::new(svg::stylesheet);

static ASSETS: LazyLock<[Asset; 11]> = LazyLock::new(|| {
    [
        Asset { path: "/assets/diagram.css", content_type: CSS, body: &DIAGRAM_STYLE },
        Asset { path: "/assets/style.css", content_type: CSS, body: include_str!("assets/style.css") },
        Asset {
            path: "/assets/stage.css",
            content_type: CSS,
            body: concat!(include_str!("assets/stage.css"), include_str!("assets/topics.css")),
        },
        Asset { path: "/assets/page.js", content_type: SCRIPT, body: include_str!("assets/page.js") },
        Asset { path: "/assets/live.js", content_type: SCRIPT, body: include_str!("assets/live.js") },
        Asset { path: "/assets/stage.js", content_type: SCRIPT, body: include_str!("assets/stage.js") },
        Asset { path: "/assets/drawing.js", content_type: SCRIPT, body: include_str!("assets/drawing.js") },
        Asset { path: "/assets/welcome.js", content_type: SCRIPT, body: include_str!("assets/welcome.js") },
        Asset { path: "/assets/quiz.js", content_type: SCRIPT, body: include_str!("assets/quiz.js") },
        Asset { path: "/assets/cutting.js", content_type: SCRIPT, body: include_str!("assets/cutting.js") },
        Asset { path: "/assets/icon.svg", content_type: "image/svg+xml", body: include_str!("assets/icon.svg") },
    ]
});

/// A hash of all assets. The page puts it into their addresses, so that a browser never uses an old copy.
pub(super) static VERSION: LazyLock<String> = LazyLock::new(|| {
    let hashes = ASSETS.iter().map(|asset| xxh64(asset.body.as_bytes(), 0));
    format!("{:016x}", hashes.fold(0_u64, |all, hash| all.rotate_left(7) ^ hash))
});

/// The asset with this path.
pub(super) fn asset(request: &Request<'_>) -> Option<Reply> {
    let asset = ASSETS.iter().find(|asset| asset.path == request.path)?;
    let keep = if request.query.is_empty() { "no-cache" } else { "private, max-age=31536000, immutable" };
    Some(Reply::new(200_u16, asset.content_type, asset.body).with_header("Cache-Control", keep))
}
