//go:build amd64 || arm64

package step

import (
	"context"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fpmode"
)

func TestTrainingRejectsANonDefaultFloatingPointMode(t *testing.T) {
	task := simTask(t)
	for what, inMode := range map[string]func(func()){"flushed": fpmode.Flushed, "rounded down": fpmode.RoundedDown} {
		var err error
		inMode(func() { _, err = Fit(context.Background(), task, 1, nil) })
		if err == nil {
			t.Errorf("%s: Fit returns no error", what)
		}
	}
}
