package kbpublisher

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// The signature is that of Standard Webhooks 1.0.0, symmetric scheme.
const (
	webhookID        = "webhook-id"
	webhookTimestamp = "webhook-timestamp"
	webhookSignature = "webhook-signature"

	secretPrefix   = "whsec_"
	secretBytesMin = 24
	// How far the clocks of sender and receiver may differ, and how long a delivery can be replayed.
	timestampTolerance = 5 * time.Minute
)

func isSignatureHeader(name string) bool {
	return name == webhookID || name == webhookTimestamp || name == webhookSignature
}

// parseSecret reads whsec_BASE64. The errors do not show the secret.
func parseSecret(text string) ([]byte, error) {
	encoded, hasPrefix := strings.CutPrefix(strings.TrimSpace(text), secretPrefix)
	if !hasPrefix {
		return nil, fmt.Errorf("it does not begin with %s", secretPrefix)
	}
	secret, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, fmt.Errorf("what follows %s is not base64", secretPrefix)
	}
	if len(secret) < secretBytesMin {
		return nil, fmt.Errorf("it has %d bytes, and %d are the least", len(secret), secretBytesMin)
	}
	return secret, nil
}

// verifySignature checks that a body was signed with one of the secrets, a short time ago.
func verifySignature(secrets [][]byte, header http.Header, body []byte, now time.Time) error {
	id, timestamp := header.Get(webhookID), header.Get(webhookTimestamp)
	signatures := strings.Join(header.Values(webhookSignature), " ")
	if id == "" || timestamp == "" || signatures == "" {
		return fmt.Errorf("the delivery is not signed: it needs %s, %s and %s", webhookID, webhookTimestamp, webhookSignature)
	}
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil {
		return fmt.Errorf("%s is not a time in seconds", webhookTimestamp)
	}
	tolerance := int64(timestampTolerance / time.Second)
	if seconds < now.Unix()-tolerance || seconds > now.Unix()+tolerance {
		return fmt.Errorf("%s differs from the clock of this machine by more than %s", webhookTimestamp, timestampTolerance)
	}
	isValid := false
	for _, secret := range secrets {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		expected := []byte("v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		for _, signature := range strings.Fields(signatures) {
			isValid = hmac.Equal([]byte(signature), expected) || isValid
		}
	}
	if !isValid {
		return errors.New("the signature is not valid: does the subscription have this secret?")
	}
	return nil
}
