//go:build generated

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
)

// tlsConfig is nil without TLS.
func tlsConfig() *tls.Config {
	file := os.Getenv("CA_FILE")
	if file == "" {
		return nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must(os.ReadFile(file))) {
		log.Fatalf("%s contains no certificate", file)
	}
	return &tls.Config{RootCAs: roots}
}

// apiKey implements the call credentials of gRPC.
type apiKey struct{ name, secret string }

// readKey returns nil without authentication.
func readKey() *apiKey {
	file := os.Getenv("KEY_FILE")
	if file == "" {
		return nil
	}
	return &apiKey{os.Getenv("KEY_NAME"), string(must(os.ReadFile(file)))}
}

func (k *apiKey) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + k.secret}, nil
}

func (*apiKey) RequireTransportSecurity() bool { return true }
