package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// serviceDir is where the unit dlnode@NAME finds NAME.yaml, NAME.env and NAME.secret.
const serviceDir = "/etc/dlnode"

// newServiceCommand returns the command that lets systemd run a node. It takes the flags of dlnode run.
func newServiceCommand(m *Main) *cobra.Command {
	c := &cobra.Command{
		Use:   "service job.yaml",
		Short: "Run a node as a systemd service",
		Long: "Run a node as a systemd service, now and after each boot: the unit dlnode@NAME for a job NAME.yaml.\n" +
			"This requires Linux, root, and the unit file from the dlnode package. The job, the secret and the flags\n" +
			"are copied to " + serviceDir + ", and the run directory is /var/lib/dlnode/NAME. Repeating the command\n" +
			"with another job file or other flags replaces them and restarts the node; the secret is kept.\n\n" +
			"To stop the node, which keeps the run directory:\n\n" +
			"  systemctl disable --now dlnode@NAME\n\n" +
			"On a machine that has no job of its own, use 'dlnode service join ADDRESS'.",
		RunE: func(c *cobra.Command, args []string) error {
			return startService(c.Context(), m, args[0], c.Flags())
		},
	}
	addServiceFlags(c, newRunCommand(m), map[string]string{"bind": "0.0.0.0:7946", "grpc": "0.0.0.0:7947", "dir": "/var/lib/dlnode/NAME"})
	c.AddCommand(newServiceJoinCommand(m))
	return c
}

// addServiceFlags adds the flags of the command that a unit runs. defaults are the values that the unit sets.
func addServiceFlags(c, run *cobra.Command, defaults map[string]string) {
	run.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "supervised" || f.Name == "events" || f.Name == "shared" {
			return // the first two are for programs that start a node
		}
		if f.Name == "ephemeral" || f.Name == "stopped-code" {
			return // a service keeps its directory, and its unit would restart it after another exit code
		}
		if value, ok := defaults[f.Name]; ok {
			f.DefValue = value
			f.Usage, _, _ = strings.Cut(f.Usage, " (default")
		}
		c.Flags().AddFlag(f)
	})
}

func startService(ctx context.Context, m *Main, path string, flags *pflag.FlagSet) error {
	name, err := serviceName(path)
	if err != nil {
		return err
	}
	if _, err := loadJob(path); err != nil {
		return err
	}
	return installService(ctx, m, name, flags, func() error {
		if name == joinService {
			if err := files.Remove(joinOverride); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return writeService(m, serviceDir, name, path, flags)
	})
}

// installService calls write, which writes the files of the unit dlnode@name, and starts that unit.
func installService(ctx context.Context, m *Main, name string, flags *pflag.FlagSet, write func() error) error {
	unit := "dlnode@" + name + ".service"
	if _, err := systemctl(ctx, "cat", unit); err != nil {
		return fmt.Errorf("systemd unit dlnode@.service not found; install the dlnode package: %w", err)
	}
	if err := write(); err != nil {
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w (only root can start a service: use sudo)", err)
		}
		return err
	}
	if _, err := systemctl(ctx, "enable", unit); err != nil { // this also reloads the unit
		return err
	}
	if _, err := systemctl(ctx, "restart", unit); err != nil {
		return err
	}
	if err := watchService(ctx, m.stdout, unit); err != nil {
		return err
	}
	unit = strings.TrimSuffix(unit, ".service")
	calls := "127.0.0.1:7947"
	if f := flags.Lookup("grpc"); f.Changed {
		calls = f.Value.String()
	}
	m.stdout.printf("%s is running and enabled at boot\n", unit)
	var t table
	hint := func(command advice.Command, shows string) { t.add("  "+command.String()+" ", shows) }
	hint(advice.Dlnode("status").Flag("addr", calls), "progress and the other nodes")
	hint(advice.Program("journalctl", "-fu", unit), "the log")
	hint(advice.Program("systemctl", "disable", "--now", unit), "stop and disable it")
	if flags.Changed("listen") {
		hint(advice.Program("cat", serviceDir+"/"+name+".secret"), "the secret that 'dlnode join' asks for")
	}
	m.stdout.table(t)
	return nil
}

var plainName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// serviceName returns the name of the unit's instance, which is that of the job file.
func serviceName(path string) (string, error) {
	name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	if !plainName.MatchString(name) {
		return "", usage("%s: the file name is used as the service name, and may contain only letters, digits, and _ . -", path)
	}
	return name, nil
}

// writeService writes what the unit reads for a job file.
func writeService(m *Main, dir, name, job string, flags *pflag.FlagSet) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	b, err := files.ReadFile(job, files.MaxText)
	if err != nil {
		return err
	}
	copied, write := filepath.Join(dir, name+".yaml"), writeServiceFile
	if files.PermOfCopy(copied, job) == files.Private {
		write = writePrivateServiceFile
	}
	if err := write(copied, b); err != nil {
		return err
	}
	secret := m.serviceCredentials(flags)
	if flags.Lookup("listen").Value.String() == "true" && !hasServiceSecret(dir, name) { // all jobs of this machine share the secret
		if secret, err = secret.ToListen(); err != nil {
			return err
		}
	}
	return writeServiceFlags(dir, name, secret, flags)
}

// serviceCredentials returns the secret that the flags of a service name.
func (m *Main) serviceCredentials(flags *pflag.FlagSet) access.Credentials {
	c := m.credentials(flags.Lookup("secret-file").Value.String())
	c.Insecure = flags.Changed("insecure")
	return c
}

// writeServiceFile ignores the umask: the user of the service must be able to read the file, and only root may change it.
func writeServiceFile(path string, text []byte) error { return files.ReplaceAs(path, text, 0o644, -1) }

// writePrivateServiceFile is like writeServiceFile for a file that no other user may read.
func writePrivateServiceFile(path string, text []byte) error {
	group, err := user.LookupGroup("dlnode")
	if err != nil {
		return fmt.Errorf("%w: install the dlnode package, which creates it", err)
	}
	gid, err := strconv.Atoi(group.Gid)
	if err != nil {
		return fmt.Errorf("group dlnode: %w", err)
	}
	return files.ReplaceAs(path, text, 0o640, gid)
}

// hasServiceSecret reports whether an earlier call has written the secret of a unit.
func hasServiceSecret(dir, name string) bool { return files.Exists(filepath.Join(dir, name+".secret")) }

// writeServiceFlags writes the files with a systemd unit's secret, flags and arguments. The secret comes from
// c.SecretFile or the environment.
func writeServiceFlags(dir, name string, c access.Credentials, flags *pflag.FlagSet, arguments ...string) (err error) {
	secret := []byte(c.Secret)
	if c.SecretFile != "" {
		if secret, err = files.ReadFile(c.SecretFile, files.MaxText); err != nil {
			return usage("--secret-file: %w", err)
		}
		if err := access.CheckPrivate("--secret-file", c.SecretFile); err != nil {
			return err
		}
	}
	args := serviceFlags(flags)
	file := filepath.Join(dir, name+".secret")
	if len(secret) == 0 && !flags.Changed("insecure") {
		secret, err = files.ReadFile(file, files.MaxText) // of an earlier call
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(secret) > 0 {
		if err := writePrivateServiceFile(file, secret); err != nil {
			return err
		}
		args = append(args, "--secret-file="+file)
	}
	text := "# Flags of dlnode@" + name + ". After a change: systemctl restart dlnode@" + name + "\n" +
		"DLNODE_FLAGS=" + quoted(append(args, arguments...)) + "\n"
	// A flag may have a URL with a password. systemd reads this file as root.
	return files.ReplaceAs(filepath.Join(dir, name+".env"), []byte(text), 0o600, -1)
}

// serviceFlags returns the flags that are set, but the secret's. The service has another working directory, so files that are there
// get their full path.
func serviceFlags(flags *pflag.FlagSet) (args []string) {
	flags.Visit(func(f *pflag.Flag) {
		values := []string{flagText(f)}
		if place, ok := f.Value.(*checkpointPlace); ok { // a directory, a bucket, or both
			values = slices.DeleteFunc([]string{place.Dir, place.Bucket}, func(v string) bool { return v == "" })
		}
		if f.Name != "secret-file" {
			for _, v := range values {
				args = append(args, "--"+f.Name+"="+fullPath(f, v))
			}
		}
	})
	return args
}

// fullPath returns the full path of a flag's file or directory, and other values as they are.
func fullPath(f *pflag.Flag, value string) string {
	kind, _ := pflag.UnquoteUsage(f)
	isPath := kind == "file" || kind == "directory" || f.Name == "data"
	if !isPath || value == "" || value == runner.Peers {
		return value
	}
	if u, err := url.Parse(value); err == nil && u.Scheme != "" {
		return value
	}
	if full, err := filepath.Abs(value); err == nil {
		return full
	}
	return value
}

// quoted joins arguments as systemd splits the value of a variable in an environment file: the file takes away one level of quotes
// and backslashes, and the unit's command line another.
func quoted(args []string) string {
	for i, a := range args {
		if strings.ContainsAny(a, " \t'\"\\") {
			args[i] = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(a) + `"`
		}
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(strings.Join(args, " ")) + `"`
}

// startTime is how long a new service is watched: most invalid settings fail by then.
const startTime = 3 * time.Second

// watchService returns an error with the log if a service ends or fails soon after its start.
func watchService(ctx context.Context, out *printer, unit string) error {
	for end := time.Now().Add(startTime); time.Now().Before(end); {
		properties, err := systemctl(ctx, "show", "--property=ActiveState,Result,ExecMainStatus,InvocationID", unit)
		if err != nil {
			return err
		}
		state := map[string]string{}
		for l := range strings.Lines(properties) {
			key, value, _ := strings.Cut(strings.TrimSpace(l), "=")
			state[key] = value
		}
		switch {
		case state["ActiveState"] == "inactive" && state["Result"] == "success":
			out.printf("%s", serviceLog(ctx, state["InvocationID"]))
			return nil
		case state["ActiveState"] != "active":
			code, _ := strconv.Atoi(state["ExecMainStatus"])
			return exit(max(code, codeFailed), fmt.Errorf("%s exited with code %d (%s):\n%s", unit, code, state["Result"], serviceLog(ctx, state["InvocationID"])))
		}
		notify.Wait(ctx, nil, startTime/10) // if ctx ends, systemctl fails
	}
	return nil
}

// serviceLog returns the last lines that one start of a service has logged, or why there are none.
func serviceLog(ctx context.Context, invocation string) string {
	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // without it, the last lines may be missing
	out, err := exec.CommandContext(ctx, "journalctl", "--no-pager", "--quiet", "--output=cat", "--lines=10",
		"_SYSTEMD_INVOCATION_ID="+invocation).CombinedOutput()
	if err != nil {
		return fmt.Sprintf("journalctl: %v\n%s", err, out)
	}
	return string(out)
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w\n%s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return string(out), nil
}

// The unit dlnode@join runs 'dlnode join --stay'. A drop-in file replaces the command of the template, and keeps all else.
const (
	joinService   = "join"
	joinOverride  = "/etc/systemd/system/dlnode@join.service.d/join.conf"
	joinRuns      = "/var/lib/dlnode/join"
	joinExecStart = "[Service]\nExecStart=\nExecStart=/usr/bin/dlnode join --stay --dir=" + joinRuns + " --left-code=75 $DLNODE_FLAGS\n"
)

func newServiceJoinCommand(m *Main) *cobra.Command {
	c := &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Join every run at an address, as a systemd service",
		Long: "Run 'dlnode join --stay ADDRESS' as the systemd unit dlnode@join, now and after each boot. The machine\n" +
			"then takes part in every run at ADDRESS. The command asks for the cluster secret if none is set, and\n" +
			"copies it to " + serviceDir + ". The run directories are in " + joinRuns + ".\n\n" +
			"To stop the node, which keeps the run directories:\n\n" +
			"  systemctl disable --now dlnode@join",
		RunE: func(c *cobra.Command, args []string) error {
			addr, err := access.NodeAddress(args[0])
			if err != nil {
				return err
			}
			return installService(c.Context(), m, joinService, c.Flags(), func() error {
				return writeJoinService(m, serviceDir, joinOverride, addr, c.Flags())
			})
		},
	}
	addServiceFlags(c, newJoinCommand(m), map[string]string{"dir": joinRuns, "stay": "true"})
	return c
}

// writeJoinService writes what the unit dlnode@join reads. override is the path of its drop-in file.
func writeJoinService(m *Main, dir, override, addr string, flags *pflag.FlagSet) error {
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(filepath.Dir(override), 0o755)); err != nil {
		return err
	}
	secret, _, err := m.secretToJoin(m.serviceCredentials(flags), addr)
	if err != nil {
		return err
	}
	if err := writeServiceFlags(dir, joinService, secret, flags, addr); err != nil {
		return err
	}
	return writeServiceFile(override, []byte(joinExecStart))
}
