package kbpublisher

import (
	"crypto/sha256"
	"strconv"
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

// deliveryKey is equal for all deliveries of one message.
func deliveryKey(message Message) string {
	hash := sha256.New()
	if message.WebhookID == "" {
		// A message id is unique in its topic only. No topic has a slash in its name.
		hash.Write([]byte(message.Topic + "/" + message.ID))
	} else {
		// The message id and the payload count because a node can use a webhook-id again after its topic was deleted and
		// created again. No webhook-id contains a line break.
		hash.Write([]byte(message.WebhookID + "\n" + strconv.Quote(message.ID)))
		hash.Write(message.Payload)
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
