package train

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/fields"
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
}

func TestTheConversionOfAConfigDropsNoField(t *testing.T) {
	convert := func(c Config) (node startup.Config) {
		node = c.node(new(tasks))
		c.addObservers(&node, new(tasks))
		return node
	}
	// These fields change their type or their name on the way.
	indirect := []string{"Data", "Task", "FromPeers", "Health", "Observers", "Line", "Epoch", "Status", "WithoutGradient"}
	fields.CheckCopied(t, convert, append(indirect, "Device")...)
	if got := convert(Config{Device: "cuda"}); got.Device != "cuda" {
		t.Error("Device is dropped")
	}
	if got := convert(Config{Data: dataset.Env{Offline: true}}); !got.Loader.Env.Offline {
		t.Error("Data is dropped")
	}
}

func TestTheZeroHealthWorks(t *testing.T) {
	h := new(Health)
	defer h.Close()
	if !h.Live() || h.Ready() || h.Addr() != "" {
		t.Errorf("before the start: live %v, ready %v, address %q", h.Live(), h.Ready(), h.Addr())
	}
}
