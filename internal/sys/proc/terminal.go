package proc

import "os"

// HasTerminal reports whether this process has a controlling terminal, even if its standard streams are redirected.
// Only Unix has controlling terminals.
func HasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil
}
