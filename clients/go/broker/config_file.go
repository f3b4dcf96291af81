package broker

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const fileBytesMax = 1 << 20

// PostgresConfig is the section repositories.postgres. The broker does not connect to the database.
type PostgresConfig struct {
	// Host is localhost by default.
	Host string
	// Port is 5432 by default.
	Port string
	// User is the key user or username.
	User     string
	Password string
	// Database is the key database, dbname or db.
	Database string
	SSLMode  string
}

// ConnectionString returns the settings in the key-value format of libpq, which pgx accepts.
func (p PostgresConfig) ConnectionString() string {
	var settings []string
	quote := strings.NewReplacer(`\`, `\\`, `'`, `\'`)
	for _, setting := range [][2]string{
		{"host", p.Host}, {"port", p.Port}, {"user", p.User}, {"password", p.Password}, {"dbname", p.Database}, {"sslmode", p.SSLMode},
	} {
		if setting[1] != "" {
			settings = append(settings, setting[0]+"='"+quote.Replace(setting[1])+"'")
		}
	}
	return strings.Join(settings, " ")
}

// String leaves out the password.
func (p PostgresConfig) String() string {
	p.Password = ""
	return p.ConnectionString()
}

// LoadConfig reads a YAML file with the sections server, repositories.postgres and flotilla, all of which are optional. The keys
// are those of the Rust library. Unknown keys are errors only in the section flotilla, because the others belong to the program.
//
// The environment variables FLOTILLA_BOOTSTRAP, FLOTILLA_TOKEN and FLOTILLA_INSTANCE_ID take precedence over the file.
func LoadConfig(path string) (Config, error) {
	text, err := readFile(path)
	if err != nil {
		return Config{}, err
	}
	config := Config{decode: func(target any) error {
		if err := decodeYAML(text, target); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	}}
	var file configFile
	if err := config.decode(&file); err != nil {
		return Config{}, err
	}
	if err = file.applyTo(&config, filepath.Dir(path)); err == nil {
		_, err = config.resolved()
	}
	if err != nil {
		return Config{}, fmt.Errorf("%s: %w", path, err)
	}
	return config, nil
}

// Decode reads the whole file of [LoadConfig] into a type of the program, whose fields have yaml tags.
func (c Config) Decode(target any) error {
	if c.decode == nil {
		return errors.New("the configuration has no file: read it with LoadConfig")
	}
	return c.decode(target)
}

// configFile has its numbers as strings, because they are often quoted, and so that errors can name their keys.
type configFile struct {
	Server struct {
		Host               string
		AdvertisedHost     string `yaml:"advertised_host"`
		GRPCPort           string `yaml:"grpc_port"`
		HTTPPort           string `yaml:"http_port"`
		AcceptsDirectCalls bool   `yaml:"accepts_direct_calls"`
	}
	Repositories struct{ Postgres *postgresSection }
	Flotilla     flotillaSection
}

type postgresSection struct {
	Host, Port, User, Username, Password, Database, DBName, DB, SSLMode string
}

type flotillaSection struct {
	Bootstrap       addressList
	TokenFile       string `yaml:"token_file"`
	TLS             *bool
	CAFile          string `yaml:"ca_file"`
	CertificateFile string `yaml:"certificate_file"`
	KeyFile         string `yaml:"key_file"`
	InstanceID      string `yaml:"instance_id"`
	Metadata        map[string]string
	// Numbers has all other keys.
	Numbers map[string]yaml.Node `yaml:",inline"`
}

// addressList is written as a list, or with commas.
type addressList []string

func (l *addressList) UnmarshalYAML(node *yaml.Node) error {
	items := []string{node.Value}
	if node.Kind != yaml.ScalarNode && node.Decode(&items) != nil {
		return fmt.Errorf("line %d: flotilla.bootstrap must be addresses such as 127.0.0.1:7400, as a list or with commas", node.Line)
	}
	*l = splitAddresses(strings.Join(items, ","))
	return nil
}

func (f *configFile) applyTo(config *Config, directory string) (err error) {
	server := &config.Server
	server.Host, server.AdvertisedHost, server.AcceptsDirectCalls = f.Server.Host, f.Server.AdvertisedHost, f.Server.AcceptsDirectCalls
	if server.GRPCPort, err = parsePort("server.grpc_port", f.Server.GRPCPort); err != nil {
		return err
	}
	if server.HTTPPort, err = parsePort("server.http_port", f.Server.HTTPPort); err != nil {
		return err
	}
	if p := f.Repositories.Postgres; p != nil {
		config.Postgres = &PostgresConfig{
			Host: firstOf(p.Host, "localhost"), User: firstOf(p.User, p.Username), Password: p.Password,
			Database: firstOf(p.Database, p.DBName, p.DB), SSLMode: p.SSLMode,
		}
		if config.Postgres.Port, err = parsePort("repositories.postgres.port", firstOf(p.Port, "5432")); err != nil {
			return err
		}
	}
	config.InstanceID, config.Metadata = firstOf(os.Getenv("FLOTILLA_INSTANCE_ID"), f.Flotilla.InstanceID), f.Flotilla.Metadata
	if err := f.Flotilla.applyNumbers(config); err != nil {
		return err
	}
	return f.Flotilla.applyCluster(config, directory)
}

func (s *flotillaSection) applyNumbers(config *Config) error {
	duration := func(field *time.Duration) func(int64) {
		return func(value int64) { *field = time.Duration(value) * time.Millisecond }
	}
	settings := map[string]struct {
		min, max int64
		set      func(int64)
	}{
		"max_attempts":        {1, math.MaxInt32, func(value int64) { config.MaxAttempts = int(value) }},
		"lease_ms":            {1000, 1_800_000, duration(&config.Lease)},
		"backoff_min_ms":      {1, math.MaxUint32, duration(&config.BackoffMin)},
		"backoff_max_ms":      {1, math.MaxUint32, duration(&config.BackoffMax)},
		"handler_timeout_ms":  {1, math.MaxUint32, duration(&config.HandlerTimeout)},
		"call_timeout_ms":     {1, callMax.Milliseconds(), duration(&config.CallTimeout)},
		"start_timeout_ms":    {1, math.MaxUint32, duration(&config.StartTimeout)},
		"stop_timeout_ms":     {1, math.MaxUint32, duration(&config.DrainTimeout)},
		"health_interval_ms":  {1, math.MaxUint32, duration(&config.HealthInterval)},
		"failover_timeout_ms": {1, math.MaxUint32, duration(&config.FailoverTimeout)},
	}
	for key, node := range s.Numbers {
		setting, isKnown := settings[key]
		if !isKnown {
			return fmt.Errorf("line %d: flotilla.%s is not a setting: correct or remove it", node.Line, key)
		}
		var text string
		if node.Decode(&text) == nil && text == "" {
			continue
		}
		value, err := strconv.ParseInt(text, 10, 64)
		if err != nil || value < setting.min || value > setting.max {
			return fmt.Errorf("line %d: flotilla.%s is %q, but must be %d to %d", node.Line, key, text, setting.min, setting.max)
		}
		setting.set(value)
	}
	return nil
}

func (s *flotillaSection) applyCluster(config *Config, directory string) error {
	config.Bootstrap = s.Bootstrap
	if list := os.Getenv("FLOTILLA_BOOTSTRAP"); list != "" {
		config.Bootstrap = splitAddresses(list)
	}
	if config.Bootstrap == nil {
		return nil
	}
	if len(config.Bootstrap) == 0 {
		return errors.New("flotilla.bootstrap or FLOTILLA_BOOTSTRAP has no address: add one, or remove it to run without a cluster")
	}
	for _, path := range []*string{&s.TokenFile, &s.CAFile, &s.CertificateFile, &s.KeyFile} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(directory, *path)
		}
	}
	if config.Token = strings.TrimSpace(os.Getenv("FLOTILLA_TOKEN")); config.Token == "" && s.TokenFile != "" {
		token, err := readFile(s.TokenFile)
		if err != nil {
			return fmt.Errorf("flotilla.token_file: %w", err)
		}
		if config.Token = strings.TrimSpace(strings.TrimPrefix(string(token), "\ufeff")); config.Token == "" {
			return fmt.Errorf("flotilla.token_file: %s is empty", s.TokenFile)
		}
	}
	var err error
	config.TLS, err = s.loadTLS()
	return err
}

// loadTLS returns nil if TLS is off.
func (s *flotillaSection) loadTLS() (*tls.Config, error) {
	if (s.CertificateFile == "") != (s.KeyFile == "") {
		return nil, errors.New("flotilla.certificate_file and flotilla.key_file must be set together")
	}
	if s.TLS != nil && !*s.TLS || s.TLS == nil && s.CAFile == "" && s.KeyFile == "" {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if s.CAFile != "" {
		authorities, err := readFile(s.CAFile)
		if err != nil {
			return nil, fmt.Errorf("flotilla.ca_file: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(authorities) {
			return nil, fmt.Errorf("flotilla.ca_file: %s has no certificate in PEM format", s.CAFile)
		}
	}
	if s.KeyFile != "" {
		own, err := tls.LoadX509KeyPair(s.CertificateFile, s.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("flotilla.certificate_file and flotilla.key_file: %w", err)
		}
		config.Certificates = []tls.Certificate{own}
	}
	return config, nil
}

func decodeYAML(text []byte, target any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(target); err == io.EOF {
		return nil
	} else if err != nil {
		return err
	}
	var next any
	if err := decoder.Decode(&next); next != nil || err != nil && err != io.EOF {
		return errors.New("the file has more than one document: remove the line with ---")
	}
	return nil
}

func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if len(text) > fileBytesMax {
		return nil, fmt.Errorf("%s is larger than 1 MiB", path)
	}
	return text, err
}

// parsePort also accepts the leading colon of an address, as in ":8080".
func parsePort(key, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	port, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimSpace(text), ":"), 10, 16)
	if err != nil {
		return "", fmt.Errorf("%s is %q, but must be a number up to 65535", key, text)
	}
	return strconv.FormatUint(port, 10), nil
}

// splitAddresses never returns nil.
func splitAddresses(list string) []string {
	return append([]string{}, strings.Fields(strings.ReplaceAll(list, ",", " "))...)
}

func firstOf(texts ...string) string {
	for _, text := range texts {
		if text != "" {
			return text
		}
	}
	return ""
}
