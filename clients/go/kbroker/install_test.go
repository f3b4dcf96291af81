package kbroker_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// host is that of the commands in the README. Git is told to use a local directory instead.
const host = "git.example.com"

const program = `package main

import (
	"context"
	"fmt"

	"flotilla.example/clients/go/broker"
	"flotilla.example/clients/go/debezium"
	"flotilla.example/clients/go/flotilla"
	"gitlab.com/kavak-it/kbroker-go-sdk/v2/kbpublisher"
)

func main() {
	debezium.Handler(func(context.Context, debezium.Change[struct{}]) error { return nil }, kbpublisher.Deduplicate(10))
	_, clientErr := flotilla.NewClient(flotilla.Config{})
	_, publisherErr := kbpublisher.NewPublisher()
	_, brokerErr := broker.New(broker.Config{})
	fmt.Print(clientErr, publisherErr, brokerErr)
}
`

func TestAllModulesInstallFromGitIntoOneProgram(t *testing.T) {
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(readme)
	if commands == nil {
		t.Fatal("the README has no commands")
	}
	scratch := t.TempDir()
	gitConfig := `[url "file://` + scratch + `/"]
		insteadOf = https://` + host + `/
		[protocol]
		allow = never
		[protocol "file"]
		allow = always
		[user]
		name = Test
		email = test@example.com`
	for name, text := range map[string]string{"main.go": program, "gitconfig": gitConfig} {
		if err := os.WriteFile(filepath.Join(scratch, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The module cache is a new one, so that no earlier commit is found. Third-party modules come only from the proxy.
	script := `
		proxies=$(go env GOPROXY)
		export GOPROXY=${proxies%,direct} GOMODCACHE=$SCRATCH/cache
		mkdir -p "$SCRATCH/team/flotilla.git/clients" "$SCRATCH/app"
		cp -R .. "$SCRATCH/team/flotilla.git/clients/go"
		cd "$SCRATCH/team/flotilla.git"
		git init --quiet --initial-branch main
		git add .
		git commit --quiet --message Modules
		cd "$SCRATCH/app"
		mv ../main.go .
		go mod init app
		` + string(commands[1]) + `
		go run -trimpath .`
	command := exec.Command("bash", "-euc", script)
	command.Env = append(os.Environ(), "SCRATCH="+scratch, "GOFLAGS=-modcacherw -buildvcs=false", "GOWORK=off", "GOSUMDB=off",
		"GIT_CONFIG_GLOBAL="+filepath.Join(scratch, "gitconfig"))
	if output, err := command.CombinedOutput(); err != nil || !strings.HasSuffix(string(output), "<nil> <nil> <nil>") {
		t.Fatalf("%v: %s", err, output)
	}
}
