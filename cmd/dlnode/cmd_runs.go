package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// runsCommand is dlnode runs.
type runsCommand struct {
	*Main
	hosts, programs           []string
	hostfile, owner, dir      string
	kubernetes, json, discard bool
}

func newRunsCommand(m *Main) *cobra.Command {
	cmd := &runsCommand{Main: m}
	list := &cobra.Command{
		Use:   "list",
		Short: "List the runs on this machine, on hosts or on pods",
		Long: "List the runs and searches in the directory " + rundir.Parent + ". Each has one of these states:\n\n" +
			localStatesHelp + "\n\n" +
			"With --hosts or --kubernetes, list the runs on those machines instead, with their IDs and owners.",
		RunE: untilCtrlC(cmd.list),
	}
	list.Flags().BoolVar(&cmd.json, "json", false, "print the runs as JSON")
	adopt := &cobra.Command{Use: "adopt ID", Short: "Recreate the lost directory of a run", RunE: untilCtrlC(cmd.adopt)}
	adopt.Flags().StringVar(&cmd.dir, "dir", "", "new run `directory` (default runs/NAME)")
	remove := &cobra.Command{
		Use:   "remove RUN|ID",
		Short: "Delete a run from its machines without fetching it",
		Long: "Show what each machine has of a run, and delete it there. RUN is a run directory, which keeps its own\n" +
			"checkpoints; --hosts then gives new addresses of its hosts. An ID needs --hosts or --kubernetes.",
		RunE: untilCtrlC(cmd.remove),
	}
	remove.Flags().BoolVar(&cmd.discard, "discard", false, "also give up the steps that are not fetched")
	for _, c := range []*cobra.Command{list, adopt, remove} {
		fl := c.Flags()
		fl.StringSliceVar(&cmd.hosts, "hosts", nil, "look on these `hosts`, comma-separated, each as ssh takes it")
		fl.StringVar(&cmd.hostfile, "hostfile", "", "`file` with one host on each line; like --hosts")
		fl.StringArrayVar(&cmd.programs, "program", nil, "`file` with a build of dlnode for hosts with another system or processor")
		fl.BoolVar(&cmd.kubernetes, "kubernetes", false, "look in the current context and namespace of kubectl")
		if c != list {
			fl.StringVar(&cmd.owner, "owner", "", "`name` of the run's owner, if you started it under another name")
		}
	}
	c := group("runs", "List runs; adopt and remove those on hosts or pods", list, adopt, remove)
	c.Long = "List runs. Adopt and remove those of --hosts and --kubernetes, also without their run directories.\n\n" +
		"A run stays on its machines while one of them may have steps that are not fetched. If that machine will\n" +
		"never return, fetch the rest with 'dlnode stop RUN', and then use 'dlnode runs remove RUN'. That\n" +
		"command also frees the directory of a run whose cluster is gone."
	return c
}

// namesMachines reports whether a flag names other machines.
func (cmd *runsCommand) namesMachines() bool {
	return cmd.hosts != nil || cmd.hostfile != "" || cmd.kubernetes
}

// options returns the machines that the flags name.
func (cmd *runsCommand) options() (o dispatch.Options, err error) {
	o = dispatch.Options{Release: release(), Programs: cmd.programs}
	switch o.Hosts, err = dispatch.ReadHosts(cmd.hosts, cmd.hostfile); {
	case err != nil:
		return o, err
	case cmd.kubernetes == (o.Hosts != nil):
		return o, usage("specify either --hosts or --kubernetes")
	case cmd.kubernetes:
		o.Kubernetes = &dispatch.Kubernetes{}
		return o, needsProgram("kubectl", "kubernetes")
	}
	return o, needsProgram("ssh", "hosts")
}

func (cmd *runsCommand) list(ctx context.Context, _ []string) error {
	if !cmd.namesMachines() {
		return cmd.listLocal(ctx)
	}
	o, err := cmd.options()
	if err != nil {
		return err
	}
	runs, err := dispatch.List(ctx, o, cmd.quietReporter())
	switch {
	case cmd.json:
		cmd.stdout.json(append([]*dispatch.Run{}, runs...))
	case len(runs) > 0:
		cmd.printRuns(runs)
		cmd.notef("'dlnode stop RUN' fetches and ends a run; without its directory, use 'dlnode runs adopt ID' first")
	case err == nil:
		cmd.notef("there are no runs")
	}
	return err
}

func (cmd *runsCommand) printRuns(runs []*dispatch.Run) {
	t := table{{"ID", "NAME", "OWNER", "STARTED", "STATE", "HAS", "MACHINES"}}
	for _, r := range runs {
		machines := strings.Join(r.Machines, ",")
		if cmd.kubernetes {
			machines = fmt.Sprintf("%s, holding %.4g CPUs", ui.Plural(len(r.Machines), "pod"), r.CPUs)
		}
		started := cellIf(!r.Started.IsZero(), r.Started.Local().Format("2006-01-02 15:04"))
		t.add(cmp.Or(r.ID, "-"), cmp.Or(r.Name, "-"), cmp.Or(r.Owner, "-"), started, r.State, cmp.Or(r.Has, "-"), machines)
	}
	cmd.stdout.table(t)
}

func (cmd *runsCommand) adopt(ctx context.Context, args []string) error {
	o, err := cmd.options()
	if err != nil {
		return err
	}
	dir, err := dispatch.Adopt(ctx, args[0], cmd.owner, rundir.Dir(cmd.dir), o, cmd.quietReporter())
	if err == nil {
		cmd.stdout.printf("%s is now the directory of the run %s. Its command attaches to it, and this one stops and fetches it:\n  %s\n",
			dir, args[0], advice.Dlnode("stop", string(dir)))
	}
	return err
}

func (cmd *runsCommand) remove(ctx context.Context, args []string) (err error) {
	o := dispatch.Options{Release: release(), Programs: cmd.programs}
	isDir := dispatch.IsDispatched(args[0])
	if cmd.namesMachines() || !isDir {
		o, err = cmd.options()
	}
	if err != nil && !isDir {
		return fmt.Errorf("%s is not the directory of a run on other machines; for an ID: %w", args[0], err)
	} else if err != nil {
		return err
	}
	show := func(all []report.MachineStatus) { printMachines(cmd.stdout, all) }
	request := dispatch.Removal{Run: args[0], Owner: cmd.owner, Discard: cmd.discard, Show: show}
	switch left, err := dispatch.Remove(ctx, request, o, cmd.quietReporter()); {
	case err != nil:
		return err
	case left != nil:
		cmd.stdout.printf("%s: given up, but not removed from %s\n", args[0], strings.Join(left, ", "))
	default:
		cmd.stdout.printf("%s: removed from its machines\n", args[0])
	}
	return nil
}
