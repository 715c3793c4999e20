// Written by `make console`: the files of the console. Do not edit.

use super::File;

pub(super) static FILES: &[File] = &[
    File {
        path: "/assets/codemirror-esTUcFqL.js",
        content_type: "text/javascript; charset=utf-8",
        etag: r#"W/"3c832b2c9ac0c98764a98efa29a10cf7""#,
        brotli: include_bytes!("assets/codemirror-esTUcFqL.js.br"),
        gzip: include_bytes!("assets/codemirror-esTUcFqL.js.gz"),
    },
    File {
        path: "/assets/index.css",
        content_type: "text/css; charset=utf-8",
        etag: r#"W/"c4820cbc1dd1d8259f5b5dcbb10a8bb6""#,
        brotli: include_bytes!("assets/index.css.br"),
        gzip: include_bytes!("assets/index.css.gz"),
    },
    File {
        path: "/assets/index.js",
        content_type: "text/javascript; charset=utf-8",
        etag: r#"W/"3952945adecababcb67edf1b084b5d65""#,
        brotli: include_bytes!("assets/index.js.br"),
        gzip: include_bytes!("assets/index.js.gz"),
    },
    File {
        path: "/assets/libraries.css",
        content_type: "text/css; charset=utf-8",
        etag: r#"W/"4d32835fc075a22091bdc757a3266e6e""#,
        brotli: include_bytes!("assets/libraries.css.br"),
        gzip: include_bytes!("assets/libraries.css.gz"),
    },
    File {
        path: "/assets/libraries.js",
        content_type: "text/javascript; charset=utf-8",
        etag: r#"W/"820686a62c76ff234b494cf3085801e5""#,
        brotli: include_bytes!("assets/libraries.js.br"),
        gzip: include_bytes!("assets/libraries.js.gz"),
    },
    File {
        path: "/assets/rolldown-runtime.js",
        content_type: "text/javascript; charset=utf-8",
        etag: r#"W/"2629f2ad3cb75a57d98de697127f5af7""#,
        brotli: include_bytes!("assets/rolldown-runtime.js.br"),
        gzip: include_bytes!("assets/rolldown-runtime.js.gz"),
    },
    File {
        path: "/assets/texts.js",
        content_type: "text/javascript; charset=utf-8",
        etag: r#"W/"51bf3766a0ec5c88e0a768d560723748""#,
        brotli: include_bytes!("assets/texts.js.br"),
        gzip: include_bytes!("assets/texts.js.gz"),
    },
    File {
        path: "/favicon.svg",
        content_type: "image/svg+xml",
        etag: r#"W/"2a97d17c2674da7db5bf92d044ce8e91""#,
        brotli: include_bytes!("favicon.svg.br"),
        gzip: include_bytes!("favicon.svg.gz"),
    },
    File {
        path: "/index.html",
        content_type: "text/html; charset=utf-8",
        etag: r#"W/"9ac99f63d0d4d07bb13b8f7486d9fade""#,
        brotli: include_bytes!("index.html.br"),
        gzip: include_bytes!("index.html.gz"),
    },
];
