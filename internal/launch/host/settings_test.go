package host

import (
	"testing"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/testutil/fields"
)

func TestEverySettingReachesTheNode(t *testing.T) {
	apply := func(s Settings) runner.Options { return s.applyTo(runner.Options{}) }
	others := []string{
		"Workers",                                  // of a search
		"EpochStates", "ShortHistory", "BatchLogs", // of the job
	}
	fields.CheckCopied(t, apply, others...)
	fields.CheckCopied(t, func(s Settings) Settings { return SettingsOf(apply(s)) }, others...)
}

// A new setting of nodes must either be sent to hosts, or be listed here.
func TestEverySettingOfANodeIsSentOrLeftOutOnPurpose(t *testing.T) {
	send := func(s agent.Settings) agent.Settings {
		return SettingsOf(runner.Options{Settings: s}).applyTo(runner.Options{}).Settings
	}
	fields.CheckCopied(t, send,
		"ReserveProc",         // each process decides it by its own environment
		"DeviceShare",         // a host or a pod has one process, which takes all cards
		"Expect", "ExpectFor", // dlnode train rejects their flags together with hosts
		"Zone", "MinNodes", "Stay", "Transport", // dlnode train has no flags for these
	)
}
