package main

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/allreduce/rpc"
)

// addTransportFlag adds --transport to a command that runs nodes.
func addTransportFlag(fl *pflag.FlagSet, to *rpc.Transport) {
	fl.Var((*transportFlag)(to), "transport", "fastest `transport` allowed between the nodes: memory, unix or tcp")
}

// transportFlag is the value of --transport.
type transportFlag rpc.Transport

func (f *transportFlag) Type() string { return "transport" }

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
