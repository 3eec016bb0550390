package tune

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// Facts is the set of results that a worker knows, at most one per trial. It only grows: a result replaces another result of
// the same trial only if it supersedes it. Workers that have received the same results, in any order and with any duplicates,
// therefore have the same set. The zero value is empty.
type Facts struct {
	of   map[int]Result
	list []Result // cache of the results, sorted by trial; nil if stale
	sum  string   // cached Digest of list; "" if stale
}

// conflictError reports that a trial was computed twice with different results. Either one machine has a hardware fault, or the
// machines run different programs.
type conflictError struct{ Kept, Dropped Result }

func (e *conflictError) Error() string {
	return fmt.Sprintf("trial %d was computed twice with different results: score %v, model %.16s, and score %v, model %.16s",
		e.Kept.Trial, e.Kept.Score, e.Kept.Model, e.Dropped.Score, e.Dropped.Model)
}

// Add adds a result and reports whether the set changed. The error is a *conflictError; which of the conflicting results is
// kept does not depend on their order of arrival.
func (f *Facts) Add(r Result) (news bool, err error) {
	old, known := f.of[r.Trial]
	if known && old.equal(r) {
		return false, nil
	}
	if known {
		order := compare(old, r)
		if old.State == r.State && old.State == Finished && order != 0 {
			err = &conflictError{old, r}
			if order < 0 {
				err = &conflictError{r, old}
			}
		}
		if order >= 0 {
			return false, err
		}
	}
	if f.of == nil {
		f.of = map[int]Result{}
	}
	f.of[r.Trial], f.list, f.sum = r, nil, ""
	return true, err
}

// compare returns a negative number if b supersedes a, and 0 if they are equal. An ended trial supersedes a paused one, and a
// finished trial a failed one: it may have failed only on a small machine.
func compare(a, b Result) int {
	rank := func(r Result) int { return map[State]int{Paused: 0, Failed: 1, Stopped: 2, Finished: 3}[r.State] }
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Epochs, b.Epochs), bytes.Compare(a.Canonical(), b.Canonical()))
}

// Get returns the result of a trial, and whether there is one.
func (f *Facts) Get(trial int) (r Result, ok bool) {
	r, ok = f.of[trial]
	return r, ok
}

// List returns the results sorted by trial number. The caller must not modify the slice.
func (f *Facts) List() []Result {
	if f.list == nil {
		f.list = make([]Result, 0, len(f.of))
		for _, t := range slices.Sorted(maps.Keys(f.of)) {
			f.list = append(f.list, f.of[t])
		}
	}
	return slices.Clip(f.list)
}

// Digest returns the SHA-256 of the list.
func (f *Facts) Digest() string {
	if f.sum == "" {
		f.sum = Digest(f.List())
	}
	return f.sum
}

// With returns the list that the set would have with one more result.
func (f *Facts) With(r Result) []Result {
	all := Facts{of: maps.Clone(f.of)}
	_, _ = all.Add(r) // a conflict is reported when the result is added to f itself
	return all.List()
}

// Has reports whether the set contains the results that a decision needs.
func (f *Facts) Has(needs []Need) bool { return len(missing(needs, f.of)) == 0 }

func (r Result) equal(o Result) bool {
	return r.Trial == o.Trial && r.State == o.State && r.Epochs == o.Epochs && r.Score == o.Score && r.Reason == o.Reason &&
		r.Model == o.Model && r.Saved == o.Saved && r.RestoredBase == o.RestoredBase &&
		slices.Equal(r.Curve, o.Curve) && maps.Equal(r.Values, o.Values)
}

// Ended reports whether the trial is over.
func (r Result) Ended() bool { return r.State != Paused }

// Canonical returns the unique JSON encoding of a result.
func (r Result) Canonical() []byte { return encode(r) } // Check and Outcome reject non-finite numbers

// encode returns the JSON of a value that consists of strings and finite numbers.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("tune: " + err.Error())
	}
	return b
}

// Digest returns the SHA-256 of a list of results, in hex. It is the same for every worker at the end of a search.
func Digest(results []Result) string {
	h := sha256.New()
	for _, r := range results {
		h.Write(append(r.Canonical(), '\n'))
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// Check validates a result that was read from a file or received from another worker.
func (r Result) Check() error {
	switch {
	case r.Trial < 0 || r.Trial >= maxTrials:
		return fmt.Errorf("trial number %d is out of range (want 0 to %d)", r.Trial, maxTrials-1)
	case r.State > Paused:
		return fmt.Errorf("trial %d: unknown state %d", r.Trial, r.State)
	case r.Epochs != len(r.Curve):
		return fmt.Errorf("trial %d has %d epochs, but its learning curve has %d values", r.Trial, r.Epochs, len(r.Curve))
	case !r.finite():
		return fmt.Errorf("trial %d contains a NaN or an infinity", r.Trial)
	}
	return nil
}

func (r Result) finite() bool {
	all := slices.AppendSeq(append([]float64{r.Score}, r.Curve...), maps.Values(r.Values))
	return len(finiteOnes(all)) == len(all)
}

// Outcome returns the result of a trial that has ended or is paused. curve holds the objective after each epoch. If it contains
// a NaN or an infinity, the trial has failed.
func (s *Search) Outcome(trial int, v Values, curve []float64, state State, model string) Result {
	for i, x := range curve {
		if !finite(x) {
			return s.FailureAfter(trial, v, curve, fmt.Sprintf("%s is %v after epoch %d", s.Objective.Name, x, i+1))
		}
	}
	score, ok := s.Objective.Best(curve)
	if state == Finished && !ok {
		return Failure(trial, v, "the run has no "+s.Objective.Name)
	}
	return Result{Trial: trial, Values: v, Curve: curve, Epochs: len(curve), State: state, Score: score, Model: model}
}

// FailureAfter returns the result of a trial that has failed after the epochs in curve. It keeps the curve up to the last pause,
// because the stopping rule may already have compared other trials with that part.
func (s *Search) FailureAfter(trial int, v Values, curve []float64, reason string) Result {
	r := Failure(trial, v, reason)
	if i := slices.IndexFunc(curve, func(x float64) bool { return !finite(x) }); i >= 0 {
		curve = curve[:i]
	}
	for _, epochs := range s.Pauses(trial) {
		if epochs <= len(curve) {
			r.Curve, r.Epochs = curve[:epochs], epochs
		}
	}
	return r
}

// bestWithin returns the best value of a trial in its first epochs, or false if it failed in them. Later epochs have no effect, since
// another worker may not know them yet.
func (s *Search) bestWithin(r Result, epochs int) (float64, bool) {
	if r.State == Failed && len(r.Curve) < epochs {
		return 0, false
	}
	return s.Objective.Best(r.Curve[:min(epochs, len(r.Curve))])
}

// Failure returns the result of a trial that has failed before its first pause; see also [Search.FailureAfter].
func Failure(trial int, v Values, reason string) Result {
	return Result{Trial: trial, Values: v, State: Failed, Reason: reason}
}

// Ranking returns the trials that have a score, best first. Finished trials rank above pruned ones, whose models are not fully
// trained.
func (s *Search) Ranking(results []Result) []Result {
	out := slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return r.State == Failed || len(r.Curve) == 0 })
	slices.SortFunc(out, func(a, b Result) int {
		better := cmp.Compare(s.cost(a.Score), s.cost(b.Score))
		return cmp.Or(cmp.Compare(min(a.State, Stopped), min(b.State, Stopped)), better, cmp.Compare(a.Trial, b.Trial))
	})
	return out
}

var stateNames = [...]string{Finished: "finished", Stopped: "stopped", Failed: "failed", Paused: "paused"}

// String returns the state as it appears in files and tables.
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// MarshalText returns String.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (s *State) UnmarshalText(b []byte) error {
	i := slices.Index(stateNames[:], string(b))
	if i < 0 {
		return fmt.Errorf("unknown trial state %q", b)
	}
	*s = State(i)
	return nil
}
