package main

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/allreduce/rpc"
)

// addTransportFlag adds --transport to a command that runs nodes.
func addTransportFlag(fl *pflag.FlagSet, to *rpc.Transport) {
	const usage = "fastest `transport` allowed between the nodes of one machine: memory, unix or tcp"
	fl.Var((*transportFlag)(to), "transport", usage)
}

// transportFlag is the value of --transport.
type transportFlag rpc.Transport

func (f *transportFlag) Type() string { return "string" }

func (f *transportFlag) Set(name string) error {
	t, known := transports[name]
	if !known {
		return errors.New("want memory, unix or tcp")
	}
	*f = transportFlag(t)
	return nil
}

func (f transportFlag) String() string {
	for name, t := range transports {
		if t == rpc.Transport(f) {
			return name
		}
	}
	return ""
}
