package devices

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/card"
	"github.com/dlnode/dlnode/internal/sys/card/remote"
	"github.com/dlnode/dlnode/job"
)

// A Card is a visible card that can run the kernels.
type Card struct {
	Number int    // within CUDA_VISIBLE_DEVICES
	Name   string // such as "cuda:0 (NVIDIA H200)"
}

// Found says where a process trains.
type Found struct {
	Cards []Card   // one for each node; nil for the CPU
	Notes []string // why cards are not used
}

// Find returns the cards that a choice gives this process. Its error is a *run.ConfigError.
func Find(c Choice, share Share, j *job.Job) (Found, error) { return find(c, share, j, remote.List) }

func find(c Choice, share Share, j *job.Job, list func() ([]card.Info, error)) (Found, error) {
	if err := c.CheckJob(j); err != nil || !c.WantsCards() {
		return Found{}, err
	}
	if j.Program == nil {
		return Found{Notes: []string{"training on the CPU, since " + errLayers.Error()}}, nil
	}
	all, err := list()
	var found Found
	if err == nil {
		found, err = choose(c, all)
	}
	switch {
	case err == nil:
		found.Cards = share.of(found.Cards)
		return found, nil
	case c == Auto:
		return Found{Notes: []string{Fallback(err)}}, nil
	}
	return Found{}, &run.ConfigError{Err: c.Unusable(err)}
}

// choose returns at least one card, or an error.
func choose(c Choice, all []card.Info) (found Found, err error) {
	const check = "check nvidia-smi and CUDA_VISIBLE_DEVICES"
	if len(all) == 0 {
		return found, errors.New("NVIDIA's driver finds none; " + check)
	}
	if number, isOne := c.number(); isOne && number >= len(all) {
		return found, fmt.Errorf("there is no %s, and the last card is %v; %s", c, all[len(all)-1], check)
	} else if isOne {
		all = all[number : number+1]
	}
	for _, info := range all {
		if info.Capability >= card.LeastCapability {
			found.Cards = append(found.Cards, Card{info.Number, info.String()})
			continue
		}
		const text = "%v has compute capability %.1f, below %.1f"
		note := fmt.Sprintf(text, info, tenths(info.Capability), tenths(card.LeastCapability))
		found.Notes = append(found.Notes, note)
	}
	if found.Cards == nil {
		return found, fmt.Errorf("%s; use a card of the Ampere generation or a later one", found.Notes[0])
	}
	for i, note := range found.Notes {
		found.Notes[i] = note + ", so it is not used"
	}
	return found, nil
}

func tenths(n int) float64 { return float64(n) / 10 }

// Unusable adds the name of this machine to the reason why it cannot train on the chosen cards.
func (c Choice) Unusable(cause error) error {
	name, _ := os.Hostname() // the cause matters more
	name = cmp.Or(name, "this machine")
	if _, isOne := c.number(); isOne { // other cards may work
		return fmt.Errorf("%s cannot use %s: %w", name, c, cause)
	}
	if c == CUDA {
		return fmt.Errorf("%s has no usable GPU: %w. With the device auto, it would train on its CPU", name, cause)
	}
	return fmt.Errorf("%s has no usable GPU: %w", name, cause)
}

// Fallback returns the note of a node that trains on the CPU with Auto.
func Fallback(cause error) string {
	return "training on the CPU, since " + Auto.Unusable(cause).Error()
}

// mostThreads is enough for a node with a card, whose threads only read samples and add the sums of other nodes.
const mostThreads = 4

// Threads returns the default number of compute threads of one of some nodes with cards, which share some cores.
func Threads(cores, nodes int) int { return min(max(cores/nodes, 1), mostThreads) }
