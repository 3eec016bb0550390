package socket

import (
	"fmt"
	"os"
	"runtime"
)

// A Firewall is the firewall of an operating system. Its value is the GOOS.
type Firewall string

// LocalFirewall is the firewall of the system on which this program runs.
const LocalFirewall = Firewall(runtime.GOOS)

// Advice returns a sentence on how to open one port for TCP and UDP, and another for TCP.
func (s Firewall) Advice(both, tcp string) string {
	text := fmt.Sprintf("Allow the ports %s (TCP and UDP) and %s (TCP)", both, tcp)
	program, err := os.Executable()
	switch {
	case s == "linux":
		text += fmt.Sprintf(", with 'sudo ufw allow %s && sudo ufw allow %s/tcp' or 'sudo firewall-cmd --add-port={%[1]s/tcp,%[1]s/udp,%[2]s/tcp}'", both, tcp)
	case s == "darwin":
		text += ", or allow dlnode in System Settings > Network > Firewall > Options"
	case s == "windows" && err == nil:
		text += `, or run as administrator: netsh advfirewall firewall add rule name=dlnode dir=in action=allow program="` + program + `"`
	}
	return text
}
