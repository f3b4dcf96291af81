package main

import (
	"sort"
	"strings"
	"testing"

	"flotilla.example/clients/go/broker/internal/devcluster"
)

func TestAuthAndProfileExchangeUserCreated(t *testing.T) {
	expectExchange(t, devcluster.ForTest(t, 31600, 1).Bootstrap)
}

func TestExampleNeedsNoCluster(t *testing.T) { expectExchange(t, nil) }

func expectExchange(t *testing.T, bootstrap []string) {
	var output strings.Builder
	if err := run(bootstrap, &output); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(output.String()), "\n")
	sort.Strings(lines)
	if strings.Join(lines, "; ") != "auth is healthy; created the profile of Ada; profile is healthy" {
		t.Errorf("printed:\n%s", output.String())
	}
}
