package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/proc"
	"github.com/dlnode/dlnode/internal/sys/shell"
)

// hosts implements platform with ssh. It passes no option that would override the user's configuration of a connection.
type hosts struct {
	id       string
	names    []string
	version  string
	programs func() (map[string]*program, error) // by GOOS/GOARCH
	show     func(machine string, t host.Transfer)

	terminal sync.Mutex // held by an ssh that may prompt the user
	declined sync.Map   // the names of the hosts for which a prompt has failed; the user is not asked again
}

// home is dlnode's directory on a host, relative to the user's home directory.
const home = ".dlnode"

func (h *hosts) machines(context.Context) ([]string, error) { return h.names, nil }

func (h *hosts) release(context.Context) (bool, error) { return false, nil }

func (h *hosts) removal(from []*Machine) (commands []string) {
	for _, m := range from { // a node ends once its orders are gone
		commands = append(commands, shell.Local().Join([]string{"ssh", m.Name, "rm", "-rf", h.dirOf(*m)}))
	}
	return commands
}

// dirOf returns the host.Dir of a machine. Several machines may share a home directory.
func (h *hosts) dirOf(m Machine) string { return home + "/runs/" + h.id + "-" + m.Node }

// The scripts pass through the user's login shell, which need not be a POSIX shell, so they have no single quote,
// backslash, line break or exclamation mark. They begin with a line for process.expect. The names in them are safe: see
// Machine.Node.
const (
	scriptReady = "dlnode-ready "
	scriptStart = `umask 077; cd || exit; echo; echo "` + scriptReady + `$(uname -sm)"; `

	// serveScript reads the name of a build from its input, and runs that build. The name is "installed" if the client
	// has no build for this host. If the build is missing, the script prints how many of its bytes have been uploaded.
	serveScript = scriptStart + `read b || exit; d=` + home + `/bin/$b; p=$d/dlnode; if [ $b = installed ]; then p=$(command -v dlnode); fi; ` +
		`if [ -x "$p" ]; then exec "$p" host serve --bases ` + home + `/bases %[1]s; fi; ` +
		`echo "` + host.Greeting + `missing $(cat $d/part-%[2]s 2>/dev/null | wc -c)"`

	// uploadScript appends its input to the partial upload, and renames the file to the program once it has the full
	// size.
	uploadScript = scriptStart + `d=` + home + `/bin/%[1]s; p=$d/part-%[2]s; mkdir -p $d && cat >>$p || { rm -f $p; exit 1; }; n=$(wc -c <$p); ` +
		`if [ $n -eq %[3]d ]; then chmod 700 $p && mv -f $p $d/dlnode; elif [ $n -gt %[3]d ]; then rm $p; fi`
)

func (h *hosts) start(ctx context.Context, m Machine) (*process, error) {
	for uploads := 0; ; uploads++ {
		p, system, err := h.run(ctx, m, fmt.Sprintf(serveScript, h.dirOf(m), m.Node))
		if err != nil {
			return nil, err
		}
		programs, err := h.programs()
		if err != nil {
			p.kill()
			return nil, err
		}
		build := cmp.Or(programs[system], &program{name: "installed"})
		_, _ = fmt.Fprintln(p.in, build.name) // expect reports a process that has ended
		text, err := p.expect(host.Greeting, greetingLimit)
		if err != nil {
			return nil, err
		}
		part, missing := strings.CutPrefix(text, "missing")
		if !missing {
			if err := p.greeted(text); err != nil {
				return nil, err
			}
			if build.path != "" || p.hello.Release == h.version {
				return p, nil
			}
		}
		p.kill()
		switch {
		case build.path == "":
			return nil, fmt.Errorf("it has no dlnode of the release %s: install that there, or add --program with a build for %s", h.version, system)
		case uploads == 2:
			return nil, fmt.Errorf("the program in %s/bin can't be run: is that file system mounted with noexec?", home)
		}
		if err := h.upload(ctx, m, build, part); err != nil {
			return nil, fmt.Errorf("cannot send the program: %w", err)
		}
	}
}

// upload sends a program to a host, skipping the bytes that an earlier upload has delivered.
func (h *hosts) upload(ctx context.Context, m Machine, build *program, arrived string) error {
	offset, err := strconv.ParseInt(strings.TrimSpace(arrived), 10, 64)
	if err != nil {
		return err
	}
	f, err := os.Open(build.path)
	if err != nil {
		return err
	}
	defer f.Close() // it is only read
	p, _, err := h.run(ctx, m, fmt.Sprintf(uploadScript, build.name, m.Node, build.size))
	if err != nil {
		return err
	}
	defer h.show(m.Name, host.Transfer{})
	stalled := time.AfterFunc(2*greetingLimit, p.kill)
	defer stalled.Stop()
	for n := int64(0); offset < build.size && err == nil; offset += n {
		h.show(m.Name, host.Transfer{What: "the program", Done: offset, Total: build.size})
		n, err = io.CopyN(p.in, io.NewSectionReader(f, offset, build.size), min(256<<10, build.size-offset))
		stalled.Reset(2 * greetingLimit)
	}
	_ = p.in.Close() // the exit status tells more
	return cmp.Or(p.failure(p.wait()), err)
}

// needsPrompt matches the messages of an ssh that may succeed if it can ask the user.
var needsPrompt = regexp.MustCompile(`Permission denied|Host key verification failed|Connection closed by UNKNOWN`)

// run starts a script on a host, and returns the host's GOOS/GOARCH. All hosts are tried at once without prompts, and
// then one at a time with prompts, so that two questions never share the terminal.
func (h *hosts) run(ctx context.Context, m Machine, script string) (p *process, system string, err error) {
	try := func(prompts bool, limit time.Duration, options ...string) {
		args := slices.Concat([]string{"-T"}, options, []string{"--", m.Name, "exec sh -c '" + script + "'"})
		if p, err = startProcess(ctx, prompts, "ssh", args...); err == nil {
			system, err = p.expect(scriptReady, limit)
		}
	}
	try(false, greetingLimit, "-o", "BatchMode=yes")
	if _, declined := h.declined.Load(m.Name); err != nil && needsPrompt.MatchString(err.Error()) && !declined && proc.CanPrompt() {
		h.terminal.Lock()
		defer h.terminal.Unlock()
		try(true, 0)
		if err != nil && needsPrompt.MatchString(err.Error()) {
			h.declined.Store(m.Name, true)
		}
	}
	return p, systemOf(system), err
}

// systemOf converts the output of "uname -sm" to GOOS/GOARCH.
func systemOf(uname string) string {
	return strings.NewReplacer(" x86_64", "/amd64", " aarch64", "/arm64", " ", "/").Replace(strings.ToLower(uname))
}

// A program is a build of dlnode on this machine.
type program struct {
	path string
	name string // the name of its directory on a host, unique to the build
	size int64
}

// readPrograms returns the running program and the builds at paths, by GOOS/GOARCH. The builds at paths take
// precedence.
func readPrograms(paths []string) (map[string]*program, error) {
	own, err := os.Executable()
	if err != nil {
		return nil, err
	}
	all := map[string]*program{}
	for _, path := range append([]string{own}, paths...) {
		system, err := systemOfProgram(path)
		if err != nil {
			return nil, err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		all[system] = &program{path: path, name: fmt.Sprintf("%.8x", sha256.Sum256(text)), size: int64(len(text))}
	}
	return all, nil
}

// systemOfProgram returns the GOOS/GOARCH of a build of dlnode.
func systemOfProgram(path string) (string, error) {
	info, err := buildinfo.ReadFile(path)
	if !files.Exists(path) {
		return "", run.Invalid("--program: %s does not exist", path)
	}
	if err != nil {
		return "", run.Invalid("--program: %w (want the program dlnode itself, not an archive)", err)
	}
	if own, ok := debug.ReadBuildInfo(); ok && own.Main.Path != info.Main.Path {
		return "", run.Invalid("--program: %s is not a build of dlnode", path)
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return settings["GOOS"] + "/" + settings["GOARCH"], nil
}
