package ipc

import "slices"

// Topic is a broadcast: each current subscriber gets a copy of each message. Later subscribers do not get it.
type Topic struct {
	mailboxMax int
	mailboxes  map[string][]Message
	lostCounts map[string]int
}

// NewTopic makes a topic. Each subscriber has room for limit messages; 0 means the default of a queue.
func NewTopic(limit int) *Topic {
	if limit <= 0 {
		limit = DefaultMessages
	}
	return &Topic{limit, map[string][]Message{}, map[string]int{}}
}

// Subscribe adds a subscriber without messages.
func (t *Topic) Subscribe(who string) error {
	if _, exists := t.mailboxes[who]; exists {
		return ErrExist
	}
	t.mailboxes[who] = nil
	return nil
}

// Unsubscribe removes a subscriber and its messages.
func (t *Topic) Unsubscribe(who string) {
	delete(t.mailboxes, who)
	delete(t.lostCounts, who)
}

// Publish gives each subscriber a copy, and returns the number of copies. A subscriber without room loses the message,
// which is counted.
func (t *Topic) Publish(m Message) (copies int) {
	for who, box := range t.mailboxes {
		if len(box) == t.mailboxMax {
			t.lostCounts[who]++
			continue
		}
		c := m
		c.Body = slices.Clone(m.Body)
		t.mailboxes[who] = append(box, c)
		copies++
	}
	return copies
}

// Receive takes the oldest message of who, and returns how many were lost since the last one. The error is ErrAgain if
// there is none, and ErrNoEntry if who is not a subscriber.
func (t *Topic) Receive(who string) (m Message, lost int, err error) {
	box, exists := t.mailboxes[who]
	switch {
	case !exists:
		return Message{}, 0, ErrNoEntry
	case len(box) == 0:
		return Message{}, 0, ErrAgain
	}
	t.mailboxes[who] = box[1:]
	lost = t.lostCounts[who]
	delete(t.lostCounts, who)
	return box[0], lost, nil
}
