// Package panics keeps a bug in code that only reports on a run, such as a plot or the live page, from ending the process. Such a
// panic would recur on all nodes at the same step, and after each restart.
package panics

import (
	"fmt"
	"log/slog"
	"runtime/debug"
)

// Log stops a panic and logs it with its stack. what names the part that failed. Log must be deferred directly:
//
//	defer panics.Log(log, "the live page")
func Log(log *slog.Logger, what string) {
	if reason := recover(); reason != nil {
		log.Error(what+" panicked; training is not affected", "reason", fmt.Sprint(reason), "stack", string(debug.Stack()))
	}
}
