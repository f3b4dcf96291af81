//! The futures that the client has gained in 0.2.0 can be spawned.

use flotilla_client::{Admin, Client, Transactions};

/// This function is only compiled.
pub fn futures_are_send() {
    assert_send(Admin::abort_transaction(any(), any()));
    assert_send(Admin::add_assigned_partitions(any(), any(), any(), any()));
    assert_send(Admin::alter_subscription_with_details(
        any(),
        any(),
        any(),
        any(),
    ));
    assert_send(Admin::apply_manifest_with_quotas(
        any(),
        any(),
        any(),
        any(),
    ));
    assert_send(Admin::cancel_all_scheduled(any(), any()));
    assert_send(Admin::cancel_matching_scheduled(any(), any()));
    assert_send(Admin::cancel_redrives(any(), any()));
    assert_send(Admin::cancel_verification(any(), any()));
    assert_send(Admin::change_quotas(any(), any(), any()));
    assert_send(Admin::change_replicas(any(), any(), any()));
    assert_send(Admin::check_stop(any(), any()));
    assert_send(Admin::connector_offset(any(), any()));
    assert_send(Admin::create_assigned_topic(any(), any(), any()));
    assert_send(Admin::create_connector_with(any(), any()));
    assert_send(Admin::create_subscription_with_details(any(), any()));
    assert_send(Admin::delete_connector_now(any(), any()));
    assert_send(Admin::describe_archive(any(), any()));
    assert_send(Admin::describe_connector_details(any(), any()));
    assert_send(Admin::describe_quota_usage(any(), any()));
    assert_send(Admin::describe_replication(any(), any()));
    assert_send(Admin::describe_subscription_with_details(any(), any()));
    assert_send(Admin::describe_transaction(any(), any()));
    assert_send(Admin::describe_visible_partitions(any()));
    assert_send(Admin::describe_visible_replication(any(), any()));
    assert_send(Admin::discard_failed_scheduled(any(), any(), any(), any()));
    assert_send(Admin::drop_kept_slot(any(), any(), any()));
    assert_send(Admin::export(any()));
    assert_send(Admin::filter_errors(any(), any()));
    assert_send(Admin::find_scheduled(any(), any(), any(), any()));
    assert_send(Admin::first_record(any(), any(), any(), any()));
    assert_send(Admin::list_connector_details(any(), any()));
    assert_send(Admin::list_failed_scheduled(any(), any(), any(), any()));
    assert_send(Admin::list_moves(any(), any()));
    assert_send(Admin::list_named_groups(any()));
    assert_send(Admin::list_node_conditions(any()));
    assert_send(Admin::list_placement_risks(any()));
    assert_send(Admin::list_quotas(any()));
    assert_send(Admin::list_recoveries(any()));
    assert_send(Admin::list_subscriptions_with_details(any()));
    assert_send(Admin::list_transactional_ids(any()));
    assert_send(Admin::list_transactions(any()));
    assert_send(Admin::list_zones(any()));
    assert_send(Admin::preview_access_change(any(), any()));
    assert_send(Admin::redrive_scheduled(any(), any(), any(), any()));
    assert_send(Admin::set_connector_offset(any(), any(), any()));
    assert_send(Admin::set_connector_owner(any(), any(), any()));
    assert_send(Admin::set_subscription_owner(any(), any(), any()));
    assert_send(Admin::skip_messages(any(), any(), any()));
    assert_send(Admin::start_verification(any(), any(), any()));
    assert_send(Admin::stop_connector(any(), any()));
    assert_send(Admin::topic_recoveries(any(), any()));
    assert_send(Admin::validate_add_partitions(any(), any(), any()));
    assert_send(Admin::validate_alter_topic(any(), any(), any(), any()));
    assert_send(Admin::validate_assigned_partitions(
        any(),
        any(),
        any(),
        any(),
    ));
    assert_send(Admin::validate_assigned_topic(any(), any(), any()));
    assert_send(Admin::validate_create_topic(any(), any()));
    assert_send(Admin::verification(any(), any(), any()));
    assert_send(Client::append_at(any(), any(), any()));
    assert_send(Client::commit(any(), any()));
    assert_send(Client::schedule(any(), any(), any(), any()));
    assert_send(Transactions::abort(any()));
    assert_send(Transactions::begin(any()));
    assert_send(Transactions::commit(any()));
    assert_send(Transactions::commit_offsets(any(), any()));
    assert_send(Transactions::flush(any()));
    assert_send(Transactions::send(any(), any()));
}

fn assert_send(_: impl Future + Send) {}

fn any<T>() -> T {
    unreachable!("this program never runs")
}
