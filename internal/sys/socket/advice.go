package socket

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// A System is an operating system, for which advice is given. Its value is the GOOS.
type System string

// Local is the system on which this program runs.
const Local = System(runtime.GOOS)

// FirewallAdvice returns a sentence on how to open one port for TCP and UDP, and another for TCP.
func (s System) FirewallAdvice(both, tcp string) string {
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

// ConnectAdvice returns advice on a connection from this system that has failed, given the text of its error. It
// returns "" if the connection was refused or closed: the network works then, and only the caller knows what should
// have listened.
func (s System) ConnectAdvice(reason string) string {
	if advice := s.OutgoingAdvice(reason); advice != "" {
		return advice
	}
	switch {
	case endsIn(reason, "no route to host", "host is down"): // firewalld rejects connections with the first
		return "That machine is off or has another address, or its firewall rejects the connection"
	case endsIn(reason, "no answer in time", "timed out", "i/o timeout"):
		return "A firewall probably drops the connection, or that address is on another network: " +
			"open the port there, or try another address of that machine"
	case endsIn(reason, "no such host"):
		return "Check the host name, or use the IP address"
	}
	return ""
}

// OutgoingAdvice is the part of ConnectAdvice for which the machine that connects may be at fault.
func (s System) OutgoingAdvice(reason string) string {
	switch {
	case endsIn(reason, "network is unreachable", "network is down"):
		return "The connecting machine has no route to that address: connect it to the same network or VPN"
	case endsIn(reason, "operation not permitted", "permission denied"):
		return "A firewall or a VPN client on the connecting machine blocks outgoing connections: " +
			"allow them to that address"
	case s == "darwin" && endsIn(reason, "no route to host"):
		return "From version 15 on, macOS fails in this way unless the terminal is allowed in " +
			"System Settings > Privacy & Security > Local Network. If it is allowed, the other machine is probably off"
	}
	return ""
}

// endsIn reports whether the text of an error ends in one of some causes, which are in the wording of Unix.
func endsIn(reason string, causes ...string) bool {
	reason = strings.ToLower(Reword(reason))
	for _, cause := range causes {
		if strings.HasSuffix(reason, cause) {
			return true
		}
	}
	return false
}
