import type { SettingNotes } from '../../changes/Settings';

export const SUBSCRIPTION_SETTINGS: SettingNotes = {
  delivery: { meaning: 'push to an endpoint, or pull for a queue.' },
  share_group: { meaning: 'Share group whose Kafka consumers receive from the queue.' },
  save_expiring_unused: {
    meaning: 'Whether a queue that has never leased a message stores expiring messages as dead letters.',
  },
  endpoint: { meaning: 'URL that receives the messages.' },
  paused: { meaning: 'If true, nothing is delivered.' },
  pause_after_ms: { meaning: 'Time without success after which delivery pauses.' },
  retry_policy: { meaning: 'Preset of attempts and pauses: kbroker or standard-webhooks.' },
  max_attempts: { meaning: 'Attempts before a message becomes a dead letter.' },
  attempt_timeout_ms: { meaning: 'How long the endpoint may take to answer.' },
  backoff_min_ms: { meaning: 'Pause before the first retry, at most.' },
  backoff_max_ms: { meaning: 'Longest pause between retries.' },
  retry_delays_ms: { meaning: 'Fixed pauses before the retries, with commas between.' },
  outage_after: { meaning: 'Different messages refused in a row that count as an outage of the endpoint.' },
  max_in_flight: { meaning: 'Requests that may be open at once.' },
  max_per_second: { meaning: 'Limit of attempts per second.' },
  max_redrives: { meaning: 'How often one dead letter can be redriven.' },
  ordering: { meaning: 'Which messages wait for each other: none, key or partition.' },
  filter: { meaning: 'CEL expression that selects the messages to deliver.' },
  decode: { meaning: 'none, filter to decode records for the filter, or body to deliver JSON too.' },
  format: { meaning: 'plain, or cloudevents to add the headers of CloudEvents.' },
  signing_secrets: { meaning: 'Secrets that sign each request.' },
  bearer_token: { meaning: 'Secret that is sent as a bearer token.' },
  basic_user: { meaning: 'User for Basic authentication.' },
  basic_password: { meaning: 'Secret with the password for Basic authentication.' },
  headers: { meaning: 'Fixed headers, as NAME=SECRET with commas between.' },
  header_encoding: { meaning: 'utf-8, or ascii to percent-encode other characters.' },
  oauth_token_url: { meaning: 'URL that issues access tokens for the endpoint.' },
  oauth_client_id: { meaning: 'Client id of the token request.' },
  oauth_client_secret: { meaning: 'Secret of the token request.' },
  oauth_scope: { meaning: 'Scopes of the token, with spaces between.' },
  oauth_resource: { meaning: 'Resource of the token request.' },
  oauth_audience: { meaning: 'Audience of the token request.' },
};

export const QUEUE_SETTINGS: SettingNotes = {
  ...SUBSCRIPTION_SETTINGS,
  attempt_timeout_ms: { meaning: 'How long a lease lasts, unless the worker renews it.' },
  max_in_flight: { meaning: 'Messages that all workers together may hold at once.' },
};
