package main

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
)

// programFlags are the flags with which another program runs train, launch or view.
type programFlags struct {
	events, lifeline bool
}

func (f *programFlags) add(fl *pflag.FlagSet) {
	fl.BoolVar(&f.events, "events", false,
		"print only JSON lines to standard output, with events, progress and the result; skip the scores and plots")
	f.addLifeline(fl)
}

func (f *programFlags) addLifeline(fl *pflag.FlagSet) {
	fl.BoolVar(&f.lifeline, "lifeline", false,
		"treat the line 'stop' on standard input as Ctrl-C, and the end of that input as SIGTERM")
}

// serve calls a command with the context and the Main that the flags ask for.
func (f programFlags) serve(ctx context.Context, process *Main, command func(context.Context, *Main) error) error {
	if !f.events && !f.lifeline {
		return command(ctx, process)
	}
	m := new(*process)
	m.lifeline, ctx = newLifeline(ctx)
	defer m.lifeline.watchFirstSignal()()
	if f.events {
		interrupt.SurviveBrokenPipes()
		m.printTo(newEventStream(process.stdout, m.lifeline.cut))
		m.stream.client = m.client
	}
	if f.lifeline {
		go m.lifeline.read(m.stdin, m.notef) // a read of standard input can't be interrupted
	}
	err := command(ctx, m)
	if f.events {
		hasFailed := err != nil && !isStop(err)
		err = errors.Join(err, m.stream.end(hasFailed))
	}
	return err
}

// printTo turns all that m prints into events.
func (m *Main) printTo(s *eventStream) {
	m.stream, m.noCurves = s, true
	m.meter = &progressMeter{}
	m.stdout, m.stderr = m.newPrinter(s), m.newPrinter(s)
	m.meter.out = m.stderr
}
