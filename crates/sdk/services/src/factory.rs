//! Creates the services of a process in one place.

use std::sync::Arc;

use crate::{BoxError, Broker, Config, RegisterError, Service};

type Constructor<'a> = Box<dyn FnOnce(&Config) -> Result<Arc<dyn Service>, RegisterError> + 'a>;

/// Creates services from the configuration, and registers them with a broker.
///
/// ```
/// # use flotilla_services::*;
/// # struct Auth;
/// # impl Auth { fn new(_: &Config) -> Result<Self, BoxError> { Ok(Self) } }
/// # #[async_trait] impl Service for Auth {
/// #     fn service_type(&self) -> &str { "auth" }
/// #     async fn start(&self, _: &Context) -> Result<(), BoxError> { Ok(()) }
/// # }
/// let broker = Broker::new(Config::default())?;
/// ServiceFactory::new(&broker).with(Auth::new).create_and_register_services()?;
/// assert!(broker.get_service::<Auth>("auth").is_some());
/// # Ok::<(), BoxError>(())
/// ```
#[must_use = "it does nothing until `create_and_register_services` is called"]
pub struct ServiceFactory<'a> {
    broker: &'a Broker,
    constructors: Vec<Constructor<'a>>,
}

impl<'a> ServiceFactory<'a> {
    pub fn new(broker: &'a Broker) -> Self {
        Self {
            broker,
            constructors: Vec::new(),
        }
    }

    /// Adds the constructor of a service. A closure can capture what the services share, such as a pool of connections.
    pub fn with<S: Service>(
        mut self,
        constructor: impl FnOnce(&Config) -> Result<S, BoxError> + 'a,
    ) -> Self {
        self.constructors
            .push(Box::new(|config| match constructor(config) {
                Ok(service) => Ok(Arc::new(service) as _),
                Err(source) => Err(RegisterError::Constructor {
                    name: std::any::type_name::<S>(),
                    source,
                }),
            }));
        self
    }

    /// Calls the constructors in their order, and ends at the first error.
    pub fn create_and_register_services(self) -> Result<(), RegisterError> {
        let mut constructors = self.constructors.into_iter();
        constructors
            .try_for_each(|construct| self.broker.register(construct(self.broker.config())?))
    }
}
