package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/devices"
)

// deviceFlag is the value of --device.
type deviceFlag devices.Choice

func (f *deviceFlag) String() string { return string(cmp.Or(devices.Choice(*f), devices.CPU)) }
func (f *deviceFlag) Type() string   { return "string" }

func (f *deviceFlag) Set(text string) error {
	if text == "" || !devices.Choice(text).IsValid() {
		return errors.New("want " + devices.Allowed)
	}
	*f = deviceFlag(text)
	return nil
}

// The usages of --device, for commands that start nodes and for those that compute steps themselves.
const (
	deviceUsage = "`device` that trains a traced step: cpu, cuda:N for one GPU, cuda for a node on each GPU, " +
		"or auto, which is cuda on a machine with a usable GPU; all give the same model"
	ownDeviceUsage = "`device` that recomputes a traced step: cpu, cuda, cuda:N or auto, whichever has trained it"
)

func addDeviceFlag(fl *pflag.FlagSet, to *devices.Choice, usage string) {
	fl.Var((*deviceFlag)(to), "device", usage)
}

// addDeviceShareFlag adds the flag with which launch divides the cards among its processes.
func addDeviceShareFlag(fl *pflag.FlagSet, to *devices.Share) {
	set := func(text string) error {
		if _, err := fmt.Sscanf(text, "%d/%d", &to.Index, &to.Of); err != nil || to.Index < 0 || to.Index >= to.Of {
			return errors.New("want I/N, with I from 0 to N-1")
		}
		return nil
	}
	const usage = "`I/N` to take the GPUs of process I of N on this machine"
	fl.VarPF(funcFlag{"string", set}, "device-share", "", usage).Hidden = true
}

// onDevice returns a task whose steps this process computes on the first card of a choice, until end is called.
func (m *Main) onDevice(
	ctx context.Context, c devices.Choice, t *step.Task,
) (_ *step.Task, end func() error, err error) {
	end = func() error { return nil }
	found, err := devices.Find(c, devices.Share{}, t.Job)
	for _, note := range found.Notes {
		m.Remark(note)
	}
	if found.Cards == nil {
		return t, end, err
	}
	d, err := found.Cards[0].Open(ctx, m.Remark)
	switch {
	case err != nil && c == devices.Auto && ctx.Err() == nil:
		m.Remark(devices.Fallback(err))
		return t, end, nil
	case err != nil:
		return nil, end, c.Unusable(err)
	}
	if t, err = step.WithDevice(t, d); err != nil {
		return nil, end, errors.Join(err, d.Close())
	}
	return t, d.Close, nil
}
