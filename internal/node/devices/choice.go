// Package devices chooses where a node computes. It parses the user's choice, finds the cards of this machine, and
// opens and checks one. No other package of the product knows which devices there are.
package devices

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// A Choice is the value of --device: CPU, CUDA, Auto, or "cuda:N" for one card. The zero value means CPU.
type Choice string

// The choices without a number.
const (
	CPU  Choice = "cpu"
	CUDA Choice = "cuda" // all usable cards, of which there must be one
	Auto Choice = "auto" // the same, or the CPU if there is none
)

// Only returns the choice of one card.
func Only(number int) Choice { return Choice(fmt.Sprint("cuda:", number)) }

// number returns the argument of Only.
func (c Choice) number() (number int, ok bool) {
	number, err := strconv.Atoi(strings.TrimPrefix(string(c), "cuda:"))
	return number, err == nil && number >= 0 && c == Only(number)
}

// WantsCards reports whether a node looks for cards.
func (c Choice) WantsCards() bool { return c != "" && c != CPU }

// NeedsCard reports whether a node fails without a card.
func (c Choice) NeedsCard() bool { return c.WantsCards() && c != Auto }

// Allowed lists the choices, for messages.
const Allowed = "cpu, cuda, cuda:N or auto"

// IsValid reports whether c is one of the choices.
func (c Choice) IsValid() bool {
	_, isOne := c.number()
	return !c.WantsCards() || c == CUDA || c == Auto || isOne
}

var errLayers = errors.New("a job of layers trains only on CPUs; " +
	"to use GPUs, train the model from Python with dlnode.torch or dlnode.keras and device=")

// CheckJob returns a *run.ConfigError if no machine could train a job with this choice.
func (c Choice) CheckJob(j *job.Job) error {
	switch {
	case !c.IsValid():
		return run.Invalid("device %q is not allowed (want %s)", c, Allowed)
	case c.NeedsCard() && j.Program == nil:
		return &run.ConfigError{Err: errLayers}
	}
	return nil
}

// A Share is the part of a machine's cards that one of several processes takes. The zero value takes all.
type Share struct {
	Index int // of the process, from 0
	Of    int // the number of processes
}

// of deals cards to the processes in turn. If there are too few, several processes take the same.
func (s Share) of(cards []Card) (own []Card) {
	if s.Of > len(cards) {
		return []Card{cards[s.Index%len(cards)]}
	}
	for i := s.Index; i < len(cards); i += max(s.Of, 1) {
		own = append(own, cards[i])
	}
	return own
}
