//! The part of `tonic-prost-build`'s API that etcd-client's build script calls, with a bundled `protoc`.

#![forbid(unsafe_code)]

use std::{
    env, io,
    path::{Path, PathBuf},
};

use tonic_build::{CodeGenBuilder, manual};

/// Generates messages, clients and optionally servers in `OUT_DIR`.
pub struct Builder {
    build_server: bool,
}

/// Returns a builder with the default options.
pub fn configure() -> Builder {
    Builder { build_server: true }
}

impl Builder {
    /// Sets whether servers are generated.
    #[must_use]
    pub fn build_server(self, build_server: bool) -> Self {
        Self { build_server }
    }

    /// Compiles `protos`, and looks for their imports in `includes`.
    pub fn compile_protos<P: AsRef<Path>>(self, protos: &[P], includes: &[P]) -> io::Result<()> {
        let mut config = prost_build::Config::new();
        let mut includes: Vec<&Path> = includes.iter().map(AsRef::as_ref).collect();
        // Without a bundled compiler, prost-build runs $PROTOC or the protoc on PATH.
        let bundled = bundled_protoc().filter(|_| env::var_os("PROTOC").is_none());
        if let Some((protoc, standard_imports)) = &bundled {
            config.protoc_executable(protoc);
            includes.push(standard_imports);
        }
        config.service_generator(Box::new(self)).compile_protos(protos, &includes)
    }
}

impl prost_build::ServiceGenerator for Builder {
    fn generate(&mut self, service: prost_build::Service, code: &mut String) {
        let service = Service { methods: service.methods.iter().map(method).collect(), parsed: service };
        let generator = CodeGenBuilder::new();
        code.push_str(&generator.generate_client(&service, "").to_string());
        if self.build_server {
            code.push_str(&generator.generate_server(&service, "").to_string());
        }
    }
}

/// `manual::Service` has one name for the Rust type and the route, but etcd's `KV` service is `Kv` in Rust.
struct Service {
    parsed: prost_build::Service,
    methods: Vec<manual::Method>,
}

impl tonic_build::Service for Service {
    type Comment = String;
    type Method = manual::Method;

    fn name(&self) -> &str {
        &self.parsed.name
    }

    fn package(&self) -> &str {
        &self.parsed.package
    }

    fn identifier(&self) -> &str {
        &self.parsed.proto_name
    }

    fn methods(&self) -> &[manual::Method] {
        &self.methods
    }

    fn comment(&self) -> &[String] {
        &self.parsed.comments.leading
    }
}

fn method(method: &prost_build::Method) -> manual::Method {
    // Clients and servers are generated in a module below the messages.
    let mut builder = manual::Method::builder()
        .name(&method.name)
        .route_name(&method.proto_name)
        .input_type(format!("super::{}", method.input_type))
        .output_type(format!("super::{}", method.output_type))
        .codec_path("tonic_prost::ProstCodec");
    if method.client_streaming {
        builder = builder.client_streaming();
    }
    if method.server_streaming {
        builder = builder.server_streaming();
    }
    builder.build()
}

/// Returns the bundled compiler and the directory of its standard imports, if this platform has them.
#[allow(unreachable_code, reason = "the last line is for the remaining platforms")]
fn bundled_protoc() -> Option<(PathBuf, PathBuf)> {
    macro_rules! on {
        ($os:literal, $arch:literal, $package:ident) => {
            #[cfg(all(target_os = $os, target_arch = $arch))]
            return Some(($package::protoc_bin_path(), $package::include_path()));
        };
    }
    on!("linux", "x86_64", protoc_bin_vendored_linux_x86_64);
    on!("linux", "aarch64", protoc_bin_vendored_linux_aarch_64);
    on!("macos", "x86_64", protoc_bin_vendored_macos_x86_64);
    on!("macos", "aarch64", protoc_bin_vendored_macos_aarch_64);
    None
}
