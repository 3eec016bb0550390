package tune

import (
	"maps"
	"slices"
	"time"
)

// Board is one worker's view of a search: the results, and the trials that other workers are running. Workers that exchange
// messages converge to the same results, even if messages are lost, duplicated or delayed.
type Board struct {
	Facts
	self   string
	seq    uint64
	others map[string]Message // the latest message of each worker, without its results
}

// Message is what a worker sends to the others when it starts or ends a trial, and periodically.
type Message struct {
	From    string   `json:"from"` // name of the sending process; changes on restart
	Seq     uint64   `json:"seq"`  // sequence number of the sender's messages
	Runs    []Run    `json:"runs"` // the trials that the sender is running
	Digest  string   `json:"digest"`
	Results []Result `json:"results,omitempty"`
}

// NewBoard returns the empty board of a worker.
func NewBoard(self string) *Board { return &Board{self: self, others: map[string]Message{}} }

// Say returns the worker's next message. runs are the trials it is running; results are those the receivers may not have yet.
func (b *Board) Say(runs []Run, results []Result) Message {
	b.seq++
	return Message{b.self, b.seq, runs, b.Digest(), results}
}

// Hear merges a received message. It returns the new results, which may be forwarded, and whether the sender is missing
// results and should be sent the full list. The errors are those of [Facts.Add].
func (b *Board) Hear(m Message) (news []Result, lacks bool, errs []error) {
	if m.From == b.self {
		return nil, false, nil
	}
	for _, r := range m.Results {
		is, err := b.Add(r)
		if err != nil {
			errs = append(errs, err)
		}
		if is {
			news = append(news, r)
		}
	}
	if m.Seq > b.others[m.From].Seq {
		b.others[m.From] = Message{From: m.From, Seq: m.Seq, Runs: m.Runs}
	}
	return news, b.Digest() != m.Digest, errs
}

// Gone forgets a worker that has left or is unresponsive. If it is still alive, its next message adds it again.
func (b *Board) Gone(worker string) {
	if m, ok := b.others[worker]; ok {
		b.others[worker] = Message{From: worker, Seq: m.Seq}
	}
}

// Yields reports whether this worker should abandon a trial because another worker started it concurrently. The worker that
// started earlier continues; if both started at about the same time, the one whose name sorts first does.
func (b *Board) Yields(mine Run) bool {
	const same = 2 * time.Second
	for name, m := range b.others {
		for _, r := range m.Runs {
			if r.Trial != mine.Trial || r.Joined || mine.Joined {
				continue
			}
			if r.Age > mine.Age+same || r.Age > mine.Age-same && name < b.self {
				return true
			}
		}
	}
	return false
}

// Others returns the trials that other workers are running.
func (b *Board) Others() (all []Run) {
	for _, name := range slices.Sorted(maps.Keys(b.others)) {
		all = append(all, b.others[name].Runs...)
	}
	return all
}
