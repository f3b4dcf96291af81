//! Two services that exchange `user.created`, in one process or in two.
//!
//! ```sh
//! cargo run -p flotilla-examples --example auth_and_profile -- examples/services/config.yaml auth profile
//! flotilla service call auth user.register '"ada"'
//! flotilla service call profile profile.get '"ada"'
//! ```

use std::collections::HashSet;
use std::io::IsTerminal;
use std::sync::Arc;

use flotilla_services::prometheus::IntCounter;
use flotilla_services::{
    BoxError, Broker, Config, Context, Json, JsonPayload, Message, Service, ServiceError,
    ServiceFactory, async_trait,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Deserialize, Serialize)]
struct UserCreated {
    name: String,
}

struct Auth;

#[async_trait]
impl Service for Auth {
    fn service_type(&self) -> &str {
        "auth"
    }

    fn version(&self) -> &str {
        "1.4.2"
    }

    fn dependencies(&self) -> &[&str] {
        &["profile"]
    }

    async fn start(&self, context: &Context) -> Result<(), BoxError> {
        let registered =
            IntCounter::new("auth_registered_users_total", "Users who have registered")?;
        context.metrics().register(Box::new(registered.clone()))?;
        let sender = context.clone();
        context.handle("user.register", move |request: Message| {
            let (sender, registered) = (sender.clone(), registered.clone());
            async move {
                let user = UserCreated {
                    name: request.parse()?,
                };
                sender
                    .send_message(Message::json("profile", "user.created", &user)?)
                    .await?;
                registered.inc();
                Ok(Json(user))
            }
        });
        Ok(())
    }
}

#[derive(Default)]
struct Profile {
    names: Arc<Mutex<HashSet<String>>>,
}

#[async_trait]
impl Service for Profile {
    fn service_type(&self) -> &str {
        "profile"
    }

    async fn start(&self, context: &Context) -> Result<(), BoxError> {
        let names = Arc::clone(&self.names);
        context.handle("user.created", move |message: Message| {
            let names = Arc::clone(&names);
            async move {
                let user: UserCreated = message.parse()?;
                tracing::info!(user.name, "a profile is created");
                names.lock().insert(user.name);
                Ok(())
            }
        });
        let names = Arc::clone(&self.names);
        context.handle("profile.get", move |request: Message| {
            let names = Arc::clone(&names);
            async move {
                let name: String = request.parse()?;
                if !names.lock().contains(&name) {
                    return Err(ServiceError::new(
                        "PROFILE_NOT_FOUND",
                        format!("{name} has no profile"),
                    )
                    .into());
                }
                Ok(Json(serde_json::json!({ "name": name })))
            }
        });
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    tracing_subscriber::fmt()
        .with_ansi(std::io::stdout().is_terminal())
        .init();
    let mut arguments = std::env::args().skip(1);
    let broker = Broker::new(Config::load(
        arguments
            .next()
            .ok_or("usage: auth_and_profile CONFIG [auth] [profile]")?,
    )?)?;
    let mut factory = ServiceFactory::new(&broker);
    for name in arguments {
        factory = match name.as_str() {
            "auth" => factory.with(|_| Ok(Auth)),
            "profile" => factory.with(|_| Ok(Profile::default())),
            _ => return Err(format!("there is no service {name}: use auth or profile").into()),
        };
    }
    factory.create_and_register_services()?;
    let mut terminate = signal(SignalKind::terminate())?;
    let stopped = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
    };
    Ok(broker.run_until(stopped).await?)
}
