// Package addresses reads the HTTP addresses of nodes.
package addresses

import (
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
)

const defaultURL = "http://127.0.0.1:7402"

// urlVariables are the environment variables that have the address of a node. The first that is set counts.
var urlVariables = []string{"FLOTILLA_HTTP_URL", "KBROKER_URL"}

// urlSeparator matches only a comma in front of another URL, because a path can contain commas.
var urlSeparator = regexp.MustCompile(`(?i)\s*,\s*(https?://)`)

// Read returns the addresses from the option or, if that is empty, from the environment.
func Read(address string) ([]string, error) {
	source := "the option URL"
	if address == "" {
		address, source = defaultURL, "the default"
		for _, variable := range urlVariables {
			if value := os.Getenv(variable); value != "" {
				address, source = value, variable
				break
			}
		}
	}
	urls := splitURLs(address)
	for index, text := range urls {
		name := source
		if len(urls) > 1 {
			name = fmt.Sprintf("address %d of %s", index+1, source)
		}
		var err error
		if urls[index], err = nodeURL(text, name); err != nil {
			return nil, err
		}
	}
	return urls, nil
}

// nodeURL returns the address of the node without a slash at its end.
func nodeURL(address, source string) (string, error) {
	parsed, err := url.Parse(address)
	if err != nil {
		// The text of the error repeats the address, which may have a password in it.
		return "", fmt.Errorf("%s is not a URL: write it like %s", source, defaultURL)
	}
	var wrong string
	switch {
	case parsed.Scheme != "http" && parsed.Scheme != "https":
		wrong = "does not begin with http:// or https://"
	case parsed.Hostname() == "":
		wrong = "has no host"
	case parsed.User != nil:
		wrong = "has a user or a password: use CtxWithAuthToken instead"
	case strings.Contains(parsed.Host, ","):
		wrong = "has a comma in its host: begin each address with http:// or https://"
	case parsed.RawQuery != "" || parsed.Fragment != "":
		wrong = "has a query or a fragment"
	default:
		return strings.TrimRight(parsed.String(), "/"), nil
	}
	return "", fmt.Errorf("the node's address %q (%s) %s", parsed.Redacted(), source, wrong)
}

func splitURLs(list string) []string {
	var urls []string
	start := 0
	for _, match := range urlSeparator.FindAllStringSubmatchIndex(list, -1) {
		urls = append(urls, list[start:match[0]])
		start = match[2]
	}
	return append(urls, list[start:])
}
