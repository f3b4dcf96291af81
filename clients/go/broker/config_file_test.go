package broker_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"flotilla.example/clients/go/broker"
)

const monolithFile = `# config.yaml
server:
  grpc_port: "9000"
  http_port: 8080

repositories:
  postgres:
    host: "localhost"
    port: "5432"
    username: app
    password: 0071
    db: it's
    # ...
mail:
  retries: 3
`

// load reads a config.yaml beside a file with the name token.
func load(t *testing.T, text string, variables ...string) (broker.Config, error) {
	t.Helper()
	variables = append([]string{"FLOTILLA_BOOTSTRAP=", "FLOTILLA_TOKEN=", "FLOTILLA_INSTANCE_ID="}, variables...)
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	directory := t.TempDir()
	must(t, os.WriteFile(filepath.Join(directory, "token"), []byte("secret\n"), 0o600))
	must(t, os.WriteFile(filepath.Join(directory, "config.yaml"), []byte(text), 0o600))
	return broker.LoadConfig(filepath.Join(directory, "config.yaml"))
}

func TestConfigFileIsReadInAnyEncoding(t *testing.T) {
	windows := "\ufeff" + strings.ReplaceAll(monolithFile, "\n", "\r\n")
	var wide []byte
	for _, unit := range utf16.Encode([]rune(windows)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, text := range []string{monolithFile, windows, string(wide)} {
		config, err := load(t, text, "FLOTILLA_TOKEN=unused")
		must(t, err)
		must(t, differs([]any{config.Server.GRPCPort, config.Server.HTTPPort, len(config.Bootstrap)}, "[9000 8080 0]"))
		must(t, differs(config.Postgres.ConnectionString(), `host='localhost' port='5432' user='app' password='0071' dbname='it\'s'`))
		must(t, differs(strings.Contains(fmt.Sprintf("%+v %+v", config, config.Postgres), "0071"), false))
		var own struct{ Mail struct{ Retries int } }
		must(t, config.Decode(&own))
		must(t, differs(own.Mail.Retries, 3))
	}
	for _, empty := range []string{"", "# nothing\n", "server:\nflotilla:\n  lease_ms:\n  bootstrap:\n"} {
		_, err := load(t, empty)
		must(t, err)
	}
}

func TestConfigFileSetsTheClusterUnlessTheEnvironmentDoes(t *testing.T) {
	const text = "flotilla:\n  bootstrap: [a:1, b:2]\n  token_file: token\n  tls: true\n  instance_id: one\n  metadata: {zone: 1}\n" +
		"  max_attempts: 7\n  lease_ms: 2000\n  backoff_min_ms: 3\n  backoff_max_ms: 4\n  handler_timeout_ms: 5\n" +
		"  call_timeout_ms: 6\n  start_timeout_ms: 7\n  stop_timeout_ms: \"8\"\n  health_interval_ms: 9\n  failover_timeout_ms: 10\n"
	c, err := load(t, text)
	must(t, err)
	must(t, differs([]any{c.Bootstrap, c.Token, c.TLS != nil, c.InstanceID, c.Metadata}, "[[a:1 b:2] secret true one map[zone:1]]"))
	must(t, differs([]any{c.MaxAttempts, c.Lease, c.BackoffMin, c.BackoffMax, c.HandlerTimeout, c.CallTimeout, c.StartTimeout, c.DrainTimeout},
		"[7 2s 3ms 4ms 5ms 6ms 7ms 8ms]"))
	must(t, differs([]any{c.HealthInterval, c.FailoverTimeout}, "[9ms 10ms]"))
	c, err = load(t, text, "FLOTILLA_BOOTSTRAP=c:3, d:4", "FLOTILLA_TOKEN=other", "FLOTILLA_INSTANCE_ID=two")
	must(t, err)
	must(t, differs([]any{c.Bootstrap, c.Token, c.InstanceID}, "[[c:3 d:4] other two]"))
}

func TestErrorInConfigFileNamesItsKeyOrLine(t *testing.T) {
	for text, expected := range map[string]string{
		"server: {grpc_port: grpc}":                                         `server.grpc_port is "grpc"`,
		"server: {http_port: 65536}":                                        `server.http_port is "65536"`,
		"server: {accepts_direct_calls: true}":                              "server.grpc_port",
		"server:\n\tgrpc_port: 1":                                           "line 2",
		"server: {}\nserver: {}":                                            "line 2",
		"server: {}\n---\nflotilla: {}":                                     "more than one document",
		"flotilla:\n  boostrap: a:1":                                        "line 2: flotilla.boostrap is not a setting",
		"flotilla: {lease_ms: 10}":                                          `flotilla.lease_ms is "10", but must be 1000 to`,
		"flotilla: {lease_ms: [1]}":                                         "flotilla.lease_ms",
		"flotilla: {backoff_min_ms: 9, backoff_max_ms: 8}":                  "BackoffMin is 9ms",
		"flotilla: {bootstrap: ''}":                                         "has no address",
		"flotilla: {bootstrap: {a: 1}}":                                     "flotilla.bootstrap must be",
		"flotilla: {bootstrap: 'http://a:1'}":                               "expected one host:port",
		"flotilla: {bootstrap: 'a:1', token_file: absent}":                  "flotilla.token_file",
		"flotilla: {bootstrap: 'a:1', ca_file: token}":                      "no certificate",
		"flotilla: {bootstrap: 'a:1', key_file: token}":                     "must be set together",
		"flotilla: {bootstrap: 'a:1'}\nserver: {host: '::', grpc_port: 90}": "server.advertised_host",
		strings.Repeat("#", 1<<20+1):                                        "larger than 1 MiB",
	} {
		_, err := load(t, text)
		must(t, lacks(err, expected))
		must(t, lacks(err, "config.yaml"))
	}
}
