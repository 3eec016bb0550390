package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/cluster"
)

// The ports of a node that other machines join.
var (
	gossipPort = strconv.Itoa(cluster.DefaultPort)
	grpcPort   = strconv.Itoa(cluster.DefaultPort + 1)
)

// nodeAddress returns the host:port of the ADDRESS that join and status take, in which the port is optional.
func nodeAddress(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), grpcPort
	}
	_, notIP := netip.ParseAddr(host)
	invalidHost := host == "" || notIP != nil && strings.ContainsAny(host, `/\:[] `)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || invalidHost {
		return "", usage("%q is not an address (want a host or host:port, such as 10.0.0.1 or 10.0.0.1:%s)", text, grpcPort)
	}
	return net.JoinHostPort(host, port), nil
}

// bindHost returns the host of --bind; "" is all interfaces.
func (cmd *runCommand) bindHost() string {
	return strings.Trim(hostOf(cluster.Bracket(cmd.bind)), "[]")
}

// setListening sets the defaults of --listen.
func (cmd *runCommand) setListening() (err error) {
	cmd.grpc = cmp.Or(cmd.grpc, net.JoinHostPort(cmd.bindHost(), grpcPort))
	cmd.bind = cmp.Or(cmd.bind, ":"+gossipPort)
	cmd.secretFile, err = cmd.secretToListen(cmd.secretFile, cmd.insecure)
	return err
}

// logHowToJoin logs the command for other machines. grpc is the address of this node.
func (cmd *runCommand) logHowToJoin(log *slog.Logger, grpc string) {
	if host, port, err := net.SplitHostPort(grpc); err == nil && port == grpcPort {
		grpc = host
	}
	log.Info("to add a machine to this run, run there: " + shellText([]string{"dlnode", "join", grpc}))
	if cmd.secretFile != "" {
		log.Info("that command asks for the secret in " + cmd.secretFile)
	}
}

// findPorts sets the addresses that the flags of join leave open. The usual ports come first: firewalls allow them, and other nodes
// look for a restarted node there.
func (cmd *runCommand) findPorts() {
	cmd.grpc = cmp.Or(cmd.grpc, usualOrFree(cmd.bindHost(), grpcPort))
	cmd.bind = cmp.Or(cmd.bind, usualOrFree("", gossipPort))
}

// joinedName returns the default name of a joined node, HOST@IP. Machines that are set up alike often have the same host name, and
// they join a new run at the same moment, too soon to learn each other's names.
func joinedName(gossip cluster.Config) string {
	gossip.Incarnation = 1 // any, for the validation
	ip, err := gossip.AdvertiseIP()
	if err != nil {
		return gossip.Name // the node reports the error
	}
	return fmt.Sprintf("%.20s@%v", gossip.Name, ip) // a name has at most 64 characters
}

// usualOrFree returns host:port, with port 0 if that port is in use.
func usualOrFree(host, port string) string {
	l, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil || l.Close() != nil {
		port = "0"
	}
	return net.JoinHostPort(host, port)
}
