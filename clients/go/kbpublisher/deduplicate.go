package kbpublisher

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"sync"
)

// delivery is what is known of a message when it arrives.
type delivery int

const (
	deliveryNew delivery = iota
	deliveryBusy
	deliveryHandled
)

// deliveries remembers the messages that are being handled, and the last that were handled with success.
type deliveries struct {
	mutex   sync.Mutex
	busy    map[string]struct{}
	handled map[string]struct{}
	// order has the handled messages as a ring, whose oldest is at next once it is full.
	order []string
	next  int
	max   int
}

// repeatableID matches TOPIC_PARTITION_OFFSET, the webhook-id of the first release. A topic that is created again repeats it.
var repeatableID = regexp.MustCompile(`_[0-9]+_[0-9]+$`)

// deliveryKey is equal for all deliveries of one message.
func deliveryKey(message Message) string {
	hash := sha256.New()
	switch {
	case message.WebhookID == "":
		// A message id is unique in its topic only. No topic has a slash in its name.
		hash.Write([]byte(message.Topic + "/" + message.ID))
	case repeatableID.MatchString(message.WebhookID):
		// No webhook-id contains a line break.
		fmt.Fprintf(hash, "%s\n%q %d\n", message.WebhookID, message.ID, message.PublishTime.UnixMilli())
		hash.Write(message.Payload)
	default:
		// The signature covers no other header, so a replayed request could change them.
		hash.Write([]byte(message.WebhookID + "\n"))
	}
	return string(hash.Sum(nil))
}

func newDeliveries(max int) *deliveries {
	return &deliveries{busy: map[string]struct{}{}, handled: map[string]struct{}{}, max: max}
}

// begin says whether a message is new. If it is, end has to follow.
func (d *deliveries) begin(message string) delivery {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	if _, isHandled := d.handled[message]; isHandled {
		return deliveryHandled
	}
	if _, isBusy := d.busy[message]; isBusy {
		return deliveryBusy
	}
	d.busy[message] = struct{}{}
	return deliveryNew
}

func (d *deliveries) end(message string, isSuccess bool) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	delete(d.busy, message)
	if !isSuccess {
		return
	}
	if len(d.order) < d.max {
		d.order = append(d.order, message)
	} else {
		delete(d.handled, d.order[d.next])
		d.order[d.next] = message
		d.next = (d.next + 1) % d.max
	}
	d.handled[message] = struct{}{}
}
