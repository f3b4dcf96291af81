//! The futures of the services of 0.1.0 can be spawned.

use flotilla_services::{Broker, Context};

/// This function is only compiled.
pub fn futures_are_send() {
    assert_send(Broker::call(any(), any()));
    assert_send(Broker::call_direct(any(), any()));
    assert_send(Broker::health_check(any()));
    assert_send(Broker::run_until(any(), async {}));
    assert_send(Broker::send_message(any(), any()));
    assert_send(Broker::send_messages(any(), Vec::new()));
    assert_send(Broker::start(any()));
    assert_send(Broker::stop(any()));
    assert_send(Context::call(any(), any()));
    assert_send(Context::call_direct(any(), any()));
    assert_send(Context::send_message(any(), any()));
    assert_send(Context::send_messages(any(), Vec::new()));
}

fn assert_send(_: impl Future + Send) {}

fn any<T>() -> T {
    unreachable!("this program never runs")
}
