package train

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
)

func TestInternalErrorsBecomePublicOnes(t *testing.T) {
	for _, c := range []struct{ internal, public error }{
		{&run.ConfigError{Err: context.Canceled}, &ConfigError{Err: context.Canceled}},
		{&step.FatalError{Err: context.Canceled}, &FatalError{Err: context.Canceled}},
		{&replica.ExpelledError{Node: "a", Final: true}, &ExpelledError{Node: "a", Final: true}},
		{&replica.IncompatibleError{Node: "a", Numerics: 2}, &StrangerError{Node: "a", Numerics: 2}},
		{&agent.NameTakenError{Name: "a"}, &NameTakenError{Name: "a"}},
		{&replica.OtherRunError{Dir: "run"}, &OtherTrajectoryError{Dir: "run"}},
	} {
		if got := publicError(c.internal); !reflect.DeepEqual(got, c.public) || got.Error() != c.internal.Error() {
			t.Errorf("%T becomes %#v", c.internal, got)
		}
		wrapped := errors.Join(context.DeadlineExceeded, fmt.Errorf("wrapped: %w", c.internal))
		got, target := publicError(wrapped), reflect.New(reflect.TypeOf(c.public))
		if !errors.As(got, target.Interface()) || !errors.Is(got, context.DeadlineExceeded) || got.Error() != wrapped.Error() {
			t.Errorf("a wrapped %T becomes %#v", c.internal, got)
		}
	}
	if publicError(nil) != nil || publicError(context.Canceled) != context.Canceled {
		t.Error("other errors have changed")
	}
	if !Returns(&ExpelledError{}, 0) {
		t.Error("Returns doesn't recognize the public error")
	}
}

// Each field gets a value of its own, so that a missing or swapped one shows.
func TestConversionsKeepAllFields(t *testing.T) {
	var c Config
	fill(&c)
	c.Task, c.FromPeers, c.Health, c.Epoch, c.WithoutGradient = nil, nil, nil, nil, true
	compare(t, c.internal().Config, c)
}

func fill(pointer any) {
	v := reflect.ValueOf(pointer).Elem()
	for i := range v.NumField() {
		switch f := v.Field(i); {
		case !f.CanSet():
		case f.Kind() == reflect.String:
			f.SetString(fmt.Sprint(i))
		case f.Kind() == reflect.Bool:
			f.SetBool(true)
		case f.CanInt():
			f.SetInt(int64(i + 1))
		case f.CanUint():
			f.SetUint(uint64(i + 1))
		case f.Kind() == reflect.Slice:
			f.Set(reflect.MakeSlice(f.Type(), i+1, i+1))
		case f.Kind() == reflect.Pointer:
			f.Set(reflect.New(f.Type().Elem()))
		case f.Kind() == reflect.Struct:
			fill(f.Addr().Interface())
		}
	}
}

// internalFields are no settings of the API: package startup derives the first two from the job, and the command sets the others.
var internalFields = []string{"Reopen", "Accepted", "Busy", "Sweeps", "Earlier", "Met", "Scoring"}

// compare checks that each exported field of got is in want too, with the same value.
func compare(t *testing.T, got, want any) {
	for f, v := range reflect.ValueOf(got).Fields() {
		w := reflect.ValueOf(want).FieldByName(f.Name)
		if f.IsExported() && !slices.Contains(internalFields, f.Name) && !(w.IsValid() && (v.IsZero() && w.IsZero() || reflect.DeepEqual(v.Interface(), w.Interface()))) {
			t.Errorf("%T.%s is %v, want %v", got, f.Name, v, w)
		}
	}
}

func TestTheZeroHealthWorks(t *testing.T) {
	h := new(Health)
	defer h.Close()
	if !h.Live() || h.Ready() || h.Addr() != "" {
		t.Errorf("before the start: live %v, ready %v, address %q", h.Live(), h.Ready(), h.Addr())
	}
}
