package main

import (
	"sort"
	"strings"
	"testing"

	"flotilla.example/clients/go/broker/internal/devcluster"
)

func TestAuthAndProfileExchangeUserCreated(t *testing.T) {
	cluster := devcluster.ForTest(t, 31600, 1)
	var output strings.Builder
	if err := run(cluster.Bootstrap, &output); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(output.String()), "\n")
	sort.Strings(lines)
	if strings.Join(lines, "; ") != "auth is healthy; created the profile of Ada; profile is healthy" {
		t.Errorf("printed:\n%s", output.String())
	}
}
