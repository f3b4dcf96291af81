topics:
  - name: orders
  - name: invoices
  - name: shipments
  - name: reminders
    scheduled_delay_min_ms: 0 # the default is 5 minutes
subscriptions:
  - name: billing
    topic: orders
    endpoint: http://127.0.0.1:${WEBHOOK_PORT:-9900}/
    signing_secrets: file:webhook
    retry_delays: [200ms, 1s] # three attempts
  - name: shipping
    topic: shipments
    delivery: pull
    share_group: shipping # for Kafka's share consumers
    retry_delays: [200ms, 1s]
