package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
)

// joinCommand is dlnode join.
type joinCommand struct {
	nodeFlags
	runs         string // parent of the run directories
	stay, resume bool
}

func newJoinCommand(m *Main) *cobra.Command {
	cmd := &joinCommand{nodeFlags: nodeFlags{Main: m, joins: true}}
	c := &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Add this machine to the run on another machine",
		Long: "Add this machine to a run that was started with --listen. ADDRESS is the host, or the\n" +
			"host:port of --grpc, of any node of that run. The job, the data and the weights are copied from the\n" +
			"cluster; this node opens no file or URL that the job names.\n\n" +
			"The cluster secret is read from --secret-file, from DLNODE_SECRET, or from the file dlnode/secret in\n" +
			"the user's configuration directory. If there is none, the command asks for it and saves it in that file.\n\n" +
			"The node follows the run at ADDRESS, and switches if another one starts there. If ADDRESS does not respond,\n" +
			"the same command resumes an unfinished run, unless that was stopped with 'dlnode stop'.",
		RunE: func(c *cobra.Command, args []string) error {
			cmd.resolve(c.Flags())
			return cmd.end.exit(cmd.run(c.Context(), args[0]))
		},
	}
	ofRun, fl := &cobra.Command{}, c.Flags()
	cmd.add(ofRun)
	ofRun.Flags().VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(notForJoin, flag.Name) {
			fl.AddFlag(flag)
		}
	})
	fl.Lookup("bind").DefValue, fl.Lookup("bind").Usage = "", "`host:port` for gossip; the host may be an interface or a subnet (default port 7946 on all interfaces, or a free port if that is in use)"
	fl.Lookup("name").DefValue, fl.Lookup("name").Usage = "", "`name` of this node, unique in the cluster and stable across restarts (default HOST@IP)"
	fl.Lookup("grpc").Usage = "`host:port` of the gRPC server (default port 7947 on the host of --bind, or a free port if that is in use)"
	fl.Lookup("data-cache").Usage = "size limit of this node's copy of the data, and of the models that --stay keeps, such as 100GiB (default 16GiB each)"
	fl.StringVar(&cmd.runs, "dir", rundir.Parent, "`directory` in which each run gets a subdirectory, JOB-FINGERPRINT/NAME")
	fl.BoolVar(&cmd.stay, "stay", false, "don't exit when the run is finished or stopped: wait for the next run at ADDRESS")
	fl.BoolVar(&cmd.resume, "resume", false, "resume a run that 'dlnode stop' has stopped, even if ADDRESS does not respond")
	return m.withBackground(c)
}

func (cmd *joinCommand) run(ctx context.Context, address string) (err error) {
	if err := cmd.check(); err != nil {
		return err
	}
	o := runner.JoinOptions{Runs: rundir.Joins(cmd.runs), Persists: cmd.stay, Resume: cmd.resume, Finished: cmd.printFinalScores}
	if o.Addr, err = access.NodeAddress(address); err != nil {
		return err
	}
	if cmd.node.Access, o.SaveSecret, err = cmd.secretToJoin(cmd.node.Access, address); err != nil {
		return err
	}
	if o.Node, err = cmd.options(); err != nil {
		return err
	}
	ctx, stop := cmd.untilStopped(ctx, cmd.supervised)
	defer stop()
	return loadError(ctx, runner.Join(ctx, o, cmd.newReporter))
}
