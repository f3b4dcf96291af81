package flotilla

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"
)

var tokenPattern = regexp.MustCompile(`^[!-~]+$`)

// Config says how to reach a cluster. Empty fields come from the environment, so the zero value is usually enough.
type Config struct {
	// URL lists the HTTP addresses of nodes, separated by commas. Default: FLOTILLA_HTTP_URL, or http://127.0.0.1:7402.
	URL string
	// Token is a token or an API key. Default: FLOTILLA_TOKEN.
	Token string
	// TokenFile replaces Token, and is read for each call. Default: FLOTILLA_TOKEN_FILE.
	TokenFile string
	// CAFile has the trusted certificate authorities. Default: FLOTILLA_CA_FILE, or those of the system.
	CAFile string
	// CertificateFile and KeyFile authenticate the client. Default: FLOTILLA_CERTIFICATE_FILE and FLOTILLA_KEY_FILE.
	CertificateFile, KeyFile string
	// Logger gets the failed jobs and the retries of workers. Default: [slog.Default].
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.Token == "" && c.TokenFile == "" {
		c.Token = os.Getenv("FLOTILLA_TOKEN")
		c.TokenFile = os.Getenv("FLOTILLA_TOKEN_FILE")
	}
	c.CAFile = cmp.Or(c.CAFile, os.Getenv("FLOTILLA_CA_FILE"))
	c.CertificateFile = cmp.Or(c.CertificateFile, os.Getenv("FLOTILLA_CERTIFICATE_FILE"))
	c.KeyFile = cmp.Or(c.KeyFile, os.Getenv("FLOTILLA_KEY_FILE"))
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

// token returns "" for a client without one.
func (c Config) token() (string, error) {
	token := c.Token
	if c.TokenFile != "" {
		content, err := os.ReadFile(c.TokenFile)
		if err != nil {
			return "", fmt.Errorf("flotilla: cannot read the token: %w", err)
		}
		token = strings.TrimPrefix(string(content), "\ufeff")
	} else if token == "" {
		return "", nil
	}
	if token = strings.TrimSpace(token); !tokenPattern.MatchString(token) {
		return "", errors.New("flotilla: the token is empty or has invalid characters: give one token or API key, without the word Bearer")
	}
	return token, nil
}

func (c Config) httpClient() (*http.Client, error) {
	settings := &tls.Config{}
	if c.CAFile != "" {
		authorities, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("flotilla: cannot read the certificate authorities: %w", err)
		}
		settings.RootCAs = x509.NewCertPool()
		if !settings.RootCAs.AppendCertsFromPEM(authorities) {
			return nil, fmt.Errorf("flotilla: %s has no certificate in the PEM format", c.CAFile)
		}
	}
	if c.CertificateFile != "" {
		certificate, err := tls.LoadX509KeyPair(c.CertificateFile, cmp.Or(c.KeyFile, c.CertificateFile))
		if err != nil {
			return nil, fmt.Errorf("flotilla: cannot read the client certificate %s: %w", c.CertificateFile, err)
		}
		settings.Certificates = []tls.Certificate{certificate}
	}
	return &http.Client{
		// HTTP/1.1 closes the connection of a request that has timed out. HTTP/2 would use it again.
		Transport: &http.Transport{
			Proxy:                 http.ProxyFromEnvironment,
			DialContext:           (&net.Dialer{Timeout: attemptTimeout}).DialContext,
			TLSClientConfig:       settings,
			TLSHandshakeTimeout:   attemptTimeout,
			ResponseHeaderTimeout: receiveWait + attemptTimeout,
			ExpectContinueTimeout: time.Second,
			IdleConnTimeout:       time.Minute,
			MaxIdleConnsPerHost:   64,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}
