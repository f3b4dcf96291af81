# Settings of the example examples/rust/auth_and_profile.rs. docs/service-library.md describes the keys.
server:
  grpc_port: "9000"
  http_port: "8080"

repositories:
  postgres:
    host: "localhost"
    port: "5432"

flotilla:
  bootstrap: 127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420
  lease_ms: 3000
