//! Runs a service that responds to calls, until the process is terminated.

use flotilla_services::{
    BoxError, Broker, Config, Context, Json, JsonPayload, Message, Service, async_trait,
};
use tokio::signal::unix::{SignalKind, signal};

struct Echo;

#[async_trait]
impl Service for Echo {
    fn service_type(&self) -> &str {
        "echo"
    }

    async fn start(&self, context: &Context) -> Result<(), BoxError> {
        context.handle("echo", |request: Message| async move {
            let text: String = request.parse()?;
            Ok(Json(text))
        });
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let broker = Broker::new(Config::load("config.yaml")?)?;
    broker.register_service(Echo)?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(broker.run_until(terminate.recv()).await?)
}
