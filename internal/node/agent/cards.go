package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/retry"
	"github.com/dlnode/dlnode/train/report"
)

// cards are those of a call of Run. Its node takes the first, and each other one gets a sibling.
//
// Each incarnation opens its card again, so it inherits neither memory nor a broken context. A node with a single card
// exits if that fails, and leaves the restart to its supervisor. With several, an exit would end the siblings too.
type cards struct {
	areSeveral  bool // at the start
	setsThreads bool // the user has not chosen Config.Threads

	mu       sync.Mutex
	left     []devices.Card // nil for the CPU
	failures map[devices.Card]int
	notes    []string     // that are not reported yet
	named    devices.Card // the last on which the node has said that it trains
}

// cardRetries is how often one of several cards is opened again after a failure, as supervisors restart a process.
const cardRetries = 3

func findCards(cfg Config) (*cards, error) {
	found, err := devices.Find(cfg.Device, cfg.DeviceShare, cfg.job())
	return &cards{
		areSeveral: len(found.Cards) > 1, setsThreads: cfg.Threads == 0,
		left: found.Cards, failures: map[devices.Card]int{}, notes: found.Notes,
	}, err
}

func (c *cards) all() []devices.Card {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.left)
}

// demote makes a card the last, or drops it. So a faulty card does not keep interrupting the first node.
func (c *cards) demote(card devices.Card, keeps bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = slices.DeleteFunc(c.left, func(other devices.Card) bool { return other == card })
	if keeps {
		c.left = append(c.left, card)
	}
}

// fail counts the failure of a card's node, and returns its warning, and whether the card gets another try.
func (c *cards) fail(card devices.Card, err error) (warning string, again bool) {
	c.mu.Lock()
	c.failures[card]++
	failures := c.failures[card]
	c.mu.Unlock()
	again = failures <= cardRetries && devices.HasFailed(err) && !devices.IsPermanent(err)
	c.demote(card, again)
	if again {
		return fmt.Sprintf("%v; restarting its node (%d of %d)", err, failures, cardRetries), true
	}
	return fmt.Sprintf("%v; this machine continues without %s", err, card.Name), false
}

// openCard sets the node's device to the first card that works, unless the node trains on the CPU.
func (a *agent) openCard(ctx context.Context) error {
	c := a.cfg.cards
	for _, note := range c.notes {
		a.sayOfCards(slog.LevelInfo, note)
	}
	c.notes = nil
	for all := c.all(); len(all) > 0; all = all[1:] {
		d, err := all[0].Open(ctx, func(text string) { a.sayOfCards(slog.LevelInfo, text) })
		switch {
		case err == nil:
			a.card, a.device = all[0], d
			a.planForCards(len(all))
			return nil
		case ctx.Err() != nil:
			return retry.Transient(fmt.Errorf("checking %s: %w", all[0].Name, context.Cause(ctx)))
		case len(all) > 1:
			a.sayOfCards(slog.LevelWarn, fmt.Sprintf("%v; this machine continues without %s", err, all[0].Name))
		case a.cfg.Device == devices.Auto:
			a.sayOfCards(slog.LevelWarn, devices.Fallback(err))
		default:
			c.demote(all[0], false)
			return a.cfg.Device.Unusable(err)
		}
		c.demote(all[0], false)
	}
	return nil
}

// planForCards adapts the defaults to a process with a node for each of some cards.
func (a *agent) planForCards(nodes int) {
	if a.cfg.cards.setsThreads {
		a.cfg.Threads = devices.Threads(cores.Threads(), nodes)
	}
	a.localNodes = nodes
}

// onCard returns a task that computes on the node's device.
func (a *agent) onCard(t *step.Task) (*step.Task, error) {
	if a.device == nil {
		return t, nil
	}
	t, err := step.WithDevice(t, a.device)
	if errors.Is(err, step.ErrNoProgram) {
		err = &run.ConfigError{Err: err}
	}
	return t, err
}

// nameCard reports on which card the node trains, unless an earlier incarnation has.
func (a *agent) nameCard() {
	if c := a.cfg.cards; a.device != nil && c.named != a.card {
		c.named = a.card
		text := "training on " + a.device.Name()
		a.Report(report.Event{Time: time.Now(), Kind: string(report.EventDevice), Node: a.self.ID, Text: text})
	}
}

// deviceStatus returns Status.Device.
func (a *agent) deviceStatus() *report.Device {
	switch {
	case a.device != nil:
		used, total := a.device.Memory()
		return &report.Device{Name: a.device.Name(), UsedBytes: used, TotalBytes: total}
	case a.task.Job.Program != nil:
		return &report.Device{Name: string(devices.CPU)}
	}
	return nil
}

// sayOfCards reports an event to the log and the parent. Unlike Report, it works on any goroutine, and also while the
// loop waits for a compilation.
func (a *agent) sayOfCards(level slog.Level, text string) {
	a.log.Log(context.Background(), level, text, "event", report.EventDevice)
	if level >= slog.LevelWarn {
		text = "warning: " + text
	}
	event := &report.Event{Time: time.Now(), Kind: string(report.EventDevice), Text: text}
	a.report.parent.send(report.Line{Event: event})
}

// survivesCard reports whether the node restarts after an error, because its card has failed and others are left.
func (a *agent) survivesCard(ended error) bool {
	c := a.cfg.cards
	if a.device == nil || !c.areSeveral {
		return false
	}
	if errors.As(ended, new(*replica.ExpelledError)) { // replica.Restarts decides
		c.demote(a.card, true)
	}
	if !devices.HasFailed(ended) {
		return false
	}
	warning, _ := c.fail(a.card, ended)
	if len(c.all()) == 0 {
		return false
	}
	a.sayOfCards(slog.LevelWarn, warning)
	return true
}

func (a *agent) closeCard() {
	if a.device == nil {
		return
	}
	if err := a.device.Close(); err != nil && !devices.HasFailed(err) { // the node has ended with a failure
		a.log.Warn("cannot close "+a.card.Name, "error", err)
	}
}
