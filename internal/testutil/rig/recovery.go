package rig

import (
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// Steps returns the records of the state versions that processes reached by themselves.
func Steps(records []*journal.Record) []*journal.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *journal.Record) bool { return r.T != "step" })
}

// Views returns the views that all processes entered, by time.
func Views(t *journal.Timeline) (all []journal.View) {
	for _, p := range t.Processes {
		all = append(all, p.Views()...)
	}
	slices.SortStableFunc(all, func(a, b journal.View) int { return a.Time.Compare(b.Time) })
	return all
}

// Recovery is how long the other nodes needed after a fault. It is empty if none reported a loss and then completed a step.
type Recovery struct {
	Known []time.Duration // until each of them knew of the loss
	Next  []time.Duration // until each of them completed a step without the victims
}

// RecoveryFrom measures how the other nodes recovered from a fault of some victims that began at start. Losses that they
// knew of only after until have other causes.
func RecoveryFrom(views []journal.View, start, until time.Time, victims ...string) (r Recovery) {
	done := slices.Clone(victims)
	for _, v := range views {
		outsideWindow := v.Time.Before(start) || v.Known.After(until)
		if !v.Lost() || outsideWindow || v.Next.IsZero() || !blames(v, victims) || slices.Contains(done, v.Node) {
			continue
		}
		if !v.Known.After(start) { // the view before was over already, for another reason
			v.Known = v.Time
		}
		done, r.Known, r.Next = append(done, v.Node), append(r.Known, v.Known.Sub(start)), append(r.Next, v.Next.Sub(start))
	}
	return r
}

// blames reports whether the event that opened a view names one of the victims, or no node at all.
func blames(v journal.View, victims []string) bool {
	_, vague := journal.Opening(v.EventKind(), v.About)
	return vague || slices.ContainsFunc(strings.Split(v.About, ", "), func(name string) bool { return slices.Contains(victims, name) })
}

// LongestPause returns the longest time that begins between start and end and in which no node but the victims completed a step.
func LongestPause(t *journal.Timeline, start, end time.Time, victims ...string) (longest time.Duration) {
	i, _ := slices.BinarySearchFunc(t.Records, start, func(r *journal.Record, at time.Time) int { return r.Time.Compare(at) })
	for last := start; i < len(t.Records) && !last.After(end); i++ {
		if r := t.Records[i]; r.T == "step" && !slices.Contains(victims, r.Node) {
			longest, last = max(longest, r.Time.Sub(last)), r.Time
		}
	}
	return longest
}
