//! All routes, and faults that are specified by the affected processes.

use std::mem;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::late_end::{self, LateEnds, Relay};
use crate::listener::ProxyListener;
use crate::plan::{Condition, CutOptions, Direction, Plan};
use crate::report::RouteReport;
use crate::route::{OpenError, Route, RouteOptions};
use crate::sides::Sides;
use crate::ways::Ways;

/// Distance between the seeds of two routes. It is greater than the number of connections of a route.
const SEED_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Routes between named endpoints. It must be used within a Tokio runtime. Dropping it ends all routes and
/// connections.
///
/// Faults accumulate until [`heal`](Self::heal). Each one only changes the plans of the routes that it affects.
pub struct Network {
    seed: u64,
    routes: Mutex<Vec<Route>>,
    ports: Mutex<Vec<(SocketAddr, Arc<Ways>)>>,
    doors: Mutex<JoinSet<()>>,
    late_ends: Arc<AtomicU64>,
    stop: CancellationToken,
}

/// A fault names an endpoint that no route has. It would have no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no route begins or ends at {0:?}")]
pub struct NoSuchEnd(pub String);

/// Why a route cannot be split.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    #[error("no route of this network is dialled at {0}")]
    NotOurs(SocketAddr),
    #[error("who dials from {0} has a route of its own already")]
    SourceTaken(IpAddr),
}

impl Network {
    /// All random decisions depend on `seed`.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            routes: Mutex::default(),
            ports: Mutex::default(),
            doors: Mutex::default(),
            late_ends: Arc::default(),
            stop: CancellationToken::new(),
        }
    }

    /// Opens a route without faults. It accepts connections immediately.
    pub fn open(&self, options: RouteOptions) -> Result<Route, OpenError> {
        let door = ProxyListener::open(options.port).map_err(|source| OpenError {
            from: options.from.clone(),
            to: options.to.clone(),
            source,
        })?;
        let address = door.address();
        let changed = Arc::new(Notify::new());
        let route = self.add_route(options, address, Arc::clone(&changed));
        let ways = Arc::new(Ways::new(route.state().clone(), changed));
        self.ports.lock().push((address, Arc::clone(&ways)));
        let serving = door.run(ways, self.stop.clone());
        self.doors.lock().spawn(serving);
        Ok(route)
    }

    /// As [`open`](Self::open), for Kafka's protocol without TLS. Some requests to end a transaction arrive late, after
    /// their clients have lost their connections.
    pub fn open_for_kafka(
        &self,
        mut options: RouteOptions,
        late: LateEnds,
    ) -> Result<Route, OpenError> {
        let (listener, address) = late_end::listen().map_err(|source| OpenError {
            from: options.from.clone(),
            to: options.to.clone(),
            source,
        })?;
        let relay = Relay {
            upstream: mem::replace(&mut options.upstream, address),
            options: late,
            delivered: Arc::clone(&self.late_ends),
        };
        let seed = self.seed.wrapping_add(self.routes.lock().len() as u64);
        let stop = self.stop.clone();
        self.doors.lock().spawn(async move {
            stop.run_until_cancelled(relay.run(listener, seed)).await;
        });
        self.open(options)
    }

    /// The number of requests that the routes for Kafka's protocol have delivered late.
    pub fn late_ends(&self) -> u64 {
        self.late_ends.load(Ordering::Relaxed)
    }

    /// Gives connections from `source` to the port of `route` their own route with its own plan. It leads from `from`
    /// to the same target. All other connections to this port still use `route`. While any route of the port accepts
    /// connections, the port stays open, and connections that are to be refused are accepted and reset at once.
    pub fn split(&self, route: &Route, source: IpAddr, from: &str) -> Result<Route, SplitError> {
        let ports = self.ports.lock();
        let address = route.address();
        let port = ports.iter().find(|(port, _)| *port == address);
        let (_, ways) = port.ok_or(SplitError::NotOurs(address))?;
        if ways.has(source) {
            return Err(SplitError::SourceTaken(source));
        }
        let own = self.add_route(route.options_for(from), address, Arc::clone(ways.notify()));
        ways.add(source, Arc::clone(own.state()));
        Ok(own)
    }

    pub fn routes(&self) -> Vec<Route> {
        self.routes.lock().clone()
    }

    /// The state of all routes, in the order in which they were opened.
    pub fn describe(&self) -> Vec<RouteReport> {
        self.routes.lock().iter().map(Route::report).collect()
    }

    /// Sets the plan of all routes from `from` to `to`.
    pub fn set_plan(&self, from: &str, to: &str, plan: Plan) -> Result<(), NoSuchEnd> {
        self.check_ends([from, to])?;
        self.update(|route, old| {
            if route.from() == from && route.to() == to {
                plan
            } else {
                old
            }
        });
        Ok(())
    }

    /// Sets the behaviour of cuts on all existing routes.
    pub fn set_cut_options(&self, cut: CutOptions) {
        for route in self.routes.lock().iter() {
            route.set_cut_options(cut);
        }
    }

    /// Cuts all routes between endpoints on different sides, in both directions. An endpoint may be on several sides:
    /// it can reach all endpoints on each of them. An endpoint on no side can reach all others.
    pub fn partition(&self, sides: &[&[&str]]) -> Result<(), NoSuchEnd> {
        let sides = Sides(sides);
        self.check_ends(sides.ends())?;
        self.cut(|route| sides.part(route.from(), route.to()));
        Ok(())
    }

    /// Separates `left` from `right`. `middle` can reach both.
    pub fn bridge(&self, left: &[&str], middle: &str, right: &[&str]) -> Result<(), NoSuchEnd> {
        let left: Vec<_> = left.iter().copied().chain([middle]).collect();
        let right: Vec<_> = right.iter().copied().chain([middle]).collect();
        self.partition(&[&left, &right])
    }

    /// Cuts the traffic from `from` to `to`, regardless of which of them opened the connection.
    pub fn cut_one_way(&self, from: &str, to: &str) -> Result<(), NoSuchEnd> {
        self.check_ends([from, to])?;
        self.update(|route, plan| {
            if route.from() == from && route.to() == to {
                plan.with(Direction::Forth, Condition::Cut)
            } else if route.from() == to && route.to() == from {
                plan.with(Direction::Back, Condition::Cut)
            } else {
                plan
            }
        });
        Ok(())
    }

    /// Cuts all routes from and to `end`.
    pub fn isolate(&self, end: &str) -> Result<(), NoSuchEnd> {
        self.check_ends([end])?;
        self.cut(|route| route.from() == end || route.to() == end);
        Ok(())
    }

    /// Cuts the routes between `end` and its clients. A client is an endpoint to which no route leads.
    pub fn isolate_from_clients(&self, end: &str) -> Result<(), NoSuchEnd> {
        self.cut_from_clients(end, Plan::both(Condition::Cut))
    }

    /// Cuts the traffic from `end` to its clients. It still receives their requests.
    pub fn silence_to_clients(&self, end: &str) -> Result<(), NoSuchEnd> {
        self.cut_from_clients(end, Plan::one_way(Direction::Back, Condition::Cut))
    }

    fn cut_from_clients(&self, end: &str, cut: Plan) -> Result<(), NoSuchEnd> {
        self.check_ends([end])?;
        let dialled: Vec<_> = self.routes().iter().map(|r| r.to().to_owned()).collect();
        let is_client = |name: &str| !dialled.iter().any(|dialled| dialled == name);
        self.update(|route, plan| {
            if route.to() == end && is_client(route.from()) {
                cut
            } else {
                plan
            }
        });
        Ok(())
    }

    /// Removes all faults from all routes.
    pub fn heal(&self) {
        self.update(|_, _| Plan::HEALTHY);
    }

    /// Ends all routes and connections. Returns when all sockets are closed.
    pub async fn close(self) {
        self.stop.cancel();
        let mut doors = mem::take(&mut *self.doors.lock());
        while doors.join_next().await.is_some() {}
    }

    fn add_route(&self, options: RouteOptions, address: SocketAddr, changed: Arc<Notify>) -> Route {
        let mut routes = self.routes.lock();
        let step = SEED_STEP.wrapping_mul(routes.len() as u64);
        let seed = self.seed.wrapping_add(step);
        let route = Route::new(options, address, seed, changed);
        routes.push(route.clone());
        route
    }

    fn cut(&self, is_cut: impl Fn(&Route) -> bool) {
        self.update(|route, plan| {
            if is_cut(route) {
                Plan::both(Condition::Cut)
            } else {
                plan
            }
        });
    }

    fn update(&self, plan: impl Fn(&Route, Plan) -> Plan) {
        for route in self.routes.lock().iter() {
            route.update_plan(|old| plan(route, old));
        }
    }

    fn check_ends<'a>(&self, ends: impl IntoIterator<Item = &'a str>) -> Result<(), NoSuchEnd> {
        let routes = self.routes.lock();
        for end in ends {
            let is_known = |route: &Route| route.from() == end || route.to() == end;
            if !routes.iter().any(is_known) {
                return Err(NoSuchEnd(end.to_owned()));
            }
        }
        Ok(())
    }
}
