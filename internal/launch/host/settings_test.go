package host

import (
	"testing"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/testutil/fields"
)

func TestEverySettingReachesTheNode(t *testing.T) {
	apply := func(s Settings) runner.Options { return s.applyTo(runner.Options{}) }
	const ofSearch = "Workers"
	fields.CheckCopied(t, apply, ofSearch)
	fields.CheckCopied(t, func(s Settings) Settings { return SettingsOf(apply(s)) }, ofSearch)
}
