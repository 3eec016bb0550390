package shell

import (
	"os"

	"golang.org/x/sys/windows"
)

// EnableEscapeCodes makes a console interpret escape codes, and reports whether it does. A legacy console can't.
func EnableEscapeCodes(terminal *os.File) bool {
	console := windows.Handle(terminal.Fd())
	var mode uint32
	if windows.GetConsoleMode(console, &mode) != nil {
		return false
	}
	return windows.SetConsoleMode(console, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
