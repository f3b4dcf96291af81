//! The futures of the client of 0.1.0 can be spawned.

use flotilla_client::{
    Admin, BatchReader, BatchWriter, Client, ClientTls, Consumer, GroupConsumer, Inbox,
    JobOwnership, Jobs, Producer, Registration, SentBatch, ServiceMessages, ServiceRegistry,
    SourceWriter, admin::Surveyor, kafka_groups::KafkaGroups,
};

/// This function is only compiled.
pub fn futures_are_send() {
    assert_send(Admin::add_partitions(any(), any(), any()));
    assert_send(Admin::alter_connector(any(), any(), any()));
    assert_send(Admin::alter_subscription(any(), any(), any(), any()));
    assert_send(Admin::alter_topic(any(), any(), any(), any()));
    assert_send(Admin::apply_manifest(any(), any(), any()));
    assert_send(Admin::cancel_scheduled(any(), any()));
    assert_send(Admin::change_access_rules(any(), any(), any()));
    assert_send(Admin::change_placement(any(), any(), any()));
    assert_send(Admin::check_schema(any(), any(), any()));
    assert_send(Admin::commit_offsets(any(), any(), any()));
    assert_send(Admin::committed_offsets(any(), any(), any()));
    assert_send(Admin::create_connector(any(), any(), any(), any()));
    assert_send(Admin::create_key(any(), any()));
    assert_send(Admin::create_subscription(any(), any()));
    assert_send(Admin::create_topic(any(), any()));
    assert_send(Admin::delete_connector(any(), any(), any()));
    assert_send(Admin::delete_group(any(), any()));
    assert_send(Admin::delete_key(any(), any()));
    assert_send(Admin::delete_records(any(), any(), any(), any()));
    assert_send(Admin::delete_subscription(any(), any()));
    assert_send(Admin::delete_topic(any(), any()));
    assert_send(Admin::describe_cluster(any()));
    assert_send(Admin::describe_compaction(any()));
    assert_send(Admin::describe_connector(any(), any()));
    assert_send(Admin::describe_group(any(), any()));
    assert_send(Admin::describe_nodes(any()));
    assert_send(Admin::describe_nodes_with_metrics(any()));
    assert_send(Admin::describe_subscription(any(), any()));
    assert_send(Admin::describe_topic(any(), any()));
    assert_send(Admin::describe_topics(any(), any()));
    assert_send(Admin::diagnose_connector(any(), any()));
    assert_send(Admin::dry_run_redrive(any(), any(), any()));
    assert_send(Admin::explain_token(any(), any()));
    assert_send(Admin::export_manifest(any()));
    assert_send(Admin::finish_connector_request(any(), any(), any()));
    assert_send(Admin::finish_subscription_request(any(), any(), any()));
    assert_send(Admin::group_lag(any(), any()));
    assert_send(Admin::history(any(), any()));
    assert_send(Admin::lag_of(any(), any()));
    assert_send(Admin::list_access_rules(any()));
    assert_send(Admin::list_available_offsets(any(), any(), any()));
    assert_send(Admin::list_connectors(any()));
    assert_send(Admin::list_groups(any()));
    assert_send(Admin::list_kafka_nodes(any()));
    assert_send(Admin::list_keys(any()));
    assert_send(Admin::list_offsets(any(), any(), any(), any()));
    assert_send(Admin::list_offsets_after_deletion(any(), any(), any()));
    assert_send(Admin::list_scheduled(any(), any(), any()));
    assert_send(Admin::list_schemas(any(), any()));
    assert_send(Admin::list_subscriptions(any()));
    assert_send(Admin::list_topics(any()));
    assert_send(Admin::record_history(any(), any(), any()));
    assert_send(Admin::register_schema(any(), any(), any(), any()));
    assert_send(Admin::register_schema_with_warnings(
        any(),
        any(),
        any(),
        any(),
    ));
    assert_send(Admin::request_connector(any(), any(), any()));
    assert_send(Admin::request_subscription(any(), any(), any()));
    assert_send(Admin::test_access(any(), any()));
    assert_send(Admin::test_subscription(any(), any()));
    assert_send(Admin::topic_settings(any(), any()));
    assert_send(Admin::trace(any(), any()));
    assert_send(Admin::trace_by_id(any(), any(), |_| ()));
    assert_send(Admin::trace_delivery(any(), any(), any()));
    assert_send(Admin::transfer_leader(any(), any(), any(), any()));
    assert_send(Admin::watch_connectors(any(), any(), any(), any()));
    assert_send(Admin::watch_subscriptions(any(), any(), any(), any()));
    assert_send(BatchReader::next(any()));
    assert_send(BatchWriter::send(any(), any(), any(), any()));
    assert_send(Client::allocate_producer_id(any()));
    assert_send(Client::batch_reader(any(), any()));
    assert_send(Client::connect(any()));
    assert_send(Client::fetch(any(), any()));
    assert_send(Client::has_schema(any(), any()));
    assert_send(Client::over(any(), any()));
    assert_send(Client::partition_count(any(), any()));
    assert_send(Client::partition_of(any(), any()));
    assert_send(Client::publish(any(), any()));
    assert_send(Client::publish_after(any(), any(), any()));
    assert_send(Client::publish_at(any(), any(), any()));
    assert_send(Client::publish_one(any(), any()));
    assert_send(Client::source_writer(any(), any(), any(), any()));
    assert_send(ClientTls::connect(any(), any(), any()));
    assert_send(Consumer::assign_topic(any(), any(), any()));
    assert_send(Consumer::poll(any(), any()));
    assert_send(GroupConsumer::close(any()));
    assert_send(GroupConsumer::commit(any()));
    assert_send(GroupConsumer::commit_offsets(any(), any()));
    assert_send(GroupConsumer::committed(any()));
    assert_send(GroupConsumer::leave(any()));
    assert_send(GroupConsumer::poll(any(), any()));
    assert_send(Inbox::dead_letter(any(), any(), any(), any()));
    assert_send(Inbox::reply(any(), any(), any(), any()));
    assert_send(JobOwnership::answer(any(), any(), any()));
    assert_send(JobOwnership::questions(any()));
    assert_send(JobOwnership::release(any()));
    assert_send(Jobs::acquire(any(), any()));
    assert_send(Jobs::acquire_within(any(), any(), any()));
    assert_send(Jobs::ask_owner(any(), any(), any(), any()));
    assert_send(Jobs::list(any()));
    assert_send(KafkaGroups::classic_heartbeat(any(), any()));
    assert_send(KafkaGroups::commit(any(), any()));
    assert_send(KafkaGroups::consumer_heartbeat(any(), any()));
    assert_send(KafkaGroups::delete_offsets(any(), any()));
    assert_send(KafkaGroups::describe(any(), any()));
    assert_send(KafkaGroups::join_classic(any(), any()));
    assert_send(KafkaGroups::leave(any(), any()));
    assert_send(KafkaGroups::list(any()));
    assert_send(KafkaGroups::sync_classic(any(), any()));
    assert_send(Producer::close(any()));
    assert_send(Producer::flush(any()));
    assert_send(Producer::send(any(), any()));
    assert_send(Registration::deregister(any()));
    assert_send(SentBatch::stored(any()));
    assert_send(ServiceMessages::call(any(), any(), any()));
    assert_send(ServiceMessages::graph(any(), any()));
    assert_send(ServiceMessages::inbox_status(any(), any()));
    assert_send(ServiceMessages::open_inbox(any(), any(), any()));
    assert_send(ServiceMessages::redrive(any(), any(), |_| ()));
    assert_send(ServiceMessages::report_traffic(any(), any(), any()));
    assert_send(ServiceMessages::send(any(), any()));
    assert_send(ServiceMessages::send_all(any(), Vec::new()));
    assert_send(ServiceRegistry::acquire_lease(any(), any(), any()));
    assert_send(ServiceRegistry::delete(any(), any()));
    assert_send(ServiceRegistry::delete_with_messages(any(), any()));
    assert_send(ServiceRegistry::get(any(), any(), any()));
    assert_send(ServiceRegistry::list(any(), any()));
    assert_send(ServiceRegistry::register(any(), any()));
    assert_send(ServiceRegistry::register_with_health(any(), any(), any()));
    assert_send(ServiceRegistry::release_lease(any(), any()));
    assert_send(ServiceRegistry::renew_lease(any(), any(), any()));
    assert_send(ServiceRegistry::watch(any(), any(), any(), any()));
    assert_send(SourceWriter::append(any(), any(), any()));
    assert_send(Surveyor::survey(any(), any()));
}

fn assert_send(_: impl Future + Send) {}

fn any<T>() -> T {
    unreachable!("this program never runs")
}
