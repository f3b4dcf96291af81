//! The futures that the client has gained in 0.3.0 can be spawned.

use flotilla_client::{Admin, Queue};

/// This function is only compiled.
pub fn futures_are_send() {
    assert_send(Admin::accept_connector_gaps(any(), any(), any()));
    assert_send(Admin::confirm_clock(any()));
    assert_send(Queue::describe(any()));
    assert_send(Queue::receive(any(), any()));
    assert_send(Queue::settle(any(), any()));
    assert_send(Queue::settle_and_receive(any(), any(), any()));
}

fn assert_send(_: impl Future + Send) {}

fn any<T>() -> T {
    unreachable!("this program never runs")
}
