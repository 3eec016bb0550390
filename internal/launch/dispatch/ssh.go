package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// hosts starts host.Serve through ssh. Its methods are safe for concurrent use.
type hosts struct {
	version string
	display *display
	stop    <-chan struct{} // once it is closed, the user is asked nothing more

	mu       sync.Mutex
	paths    []string            // of the builds for other systems
	programs map[string]*program // by GOOS/GOARCH; nil until they are read

	terminal sync.Mutex // held by an ssh that may prompt the user
	declined sync.Map   // the names of the hosts for which a prompt has failed; the user is not asked again
}

// addPrograms adds the builds that an earlier command was given, if they still exist.
func (h *hosts) addPrograms(paths []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.paths = append(slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !files.Exists(path) }), h.paths...)
}

// program returns the build for a system. Without a build, its path is "".
func (h *hosts) program(system string) (_ *program, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.programs == nil {
		h.programs, err = readPrograms(h.paths)
	}
	return cmp.Or(h.programs[system], &program{name: "installed"}), err
}

const (
	scriptReady = "dlnode-ready "
	blockBytes  = 65536 // as in the script

	// script is the only command that a host runs. It passes through the user's login shell, which need not be a POSIX
	// shell, so it has no single quote, backslash, line break or exclamation mark.
	//
	// It reads the name b and the size n of a build. The name begins the build's SHA-256, or is "installed" if the
	// client has no build for this host.
	script = `umask 077; cd || exit; echo; echo "` + scriptReady + `$(uname -sm)"; read b n || exit; ` +
		`d=.dlnode/bin/$b; t=$d/new-$(uname -n)-$$; say() { echo "` + host.Greeting + `$*"; }; ` +
		`sum() { sha256sum || shasum -a 256 || openssl dgst -sha256 -r; }; ` +
		`good() { [ -x "$1" ] && { [ $b = installed ] || [ "$(sum <"$1" 2>/dev/null | cut -c1-16)" = $b ]; }; }; ` +
		`try() { good "$1" && exec "$1" host serve --bases .dlnode/bases .dlnode/runs; }; ` +
		// It runs the build if the host has it, and otherwise checks that it could run an upload.
		`try $d/dlnode; try "$(command -v dlnode)"; [ $b = installed ] && { say missing; exit; }; ` +
		`mkdir -p $d && touch $t && chmod 700 $t || exit; [ -x $t ] || { rm $t; say noexec; exit; }; rm $t; ` +
		// An upload resumes at block k of the partial file. Concurrent uploads write the same bytes to the same places.
		// Each verifies its own copy, since a file that is open for writing cannot be run.
		`size() { cat $d/part 2>/dev/null | wc -c; }; ` +
		`for attempt in 1 2 3; do k=$(($(size) / 65536)); [ $((k * 65536)) -lt $n ] || k=0; say send $k; ` +
		`e=$(head -c $((n - k * 65536)) | dd of=$d/part bs=65536 seek=$k conv=notrunc 2>&1) || ` +
		`{ rm -f $d/part; echo "$e" | head -n 1 >&2; exit 1; }; say received; read more || exit; ` +
		`good $d/dlnode || { cp $d/part $t && chmod 700 $t && good $t && mv -f $t $d/dlnode; }; ` +
		`rm -f $t $d/part; try $d/dlnode; done; echo "the copy in $d is corrupt, or sha256sum is missing" >&2; exit 1`
)

// start starts host.Serve on a host, and returns once its greeting has arrived. It sends the program if necessary.
func (h *hosts) start(ctx context.Context, name string) (*process, error) {
	p, system, err := h.login(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := h.serve(p, name, system); err != nil {
		p.kill()
		return nil, err
	}
	return p, nil
}

// serve answers the script until it has started the program.
func (h *hosts) serve(p *process, name, system string) error {
	build, err := h.program(system)
	if err != nil {
		return err
	}
	missing := fmt.Errorf("it has no dlnode of the release %s: install that there, or add --program with a build for %s",
		h.version, system)
	_, _ = fmt.Fprintln(p.in, build.name, build.size) // expect reports a process that has ended
	text, err := p.expect(host.Greeting, greetingLimit)
	for strings.HasPrefix(text, "send ") {
		if text, err = h.upload(p, name, build, strings.TrimPrefix(text, "send ")); err != nil {
			return fmt.Errorf("cannot send the program: %w", err)
		}
	}
	switch {
	case err != nil:
		return err
	case text == "missing":
		return missing
	case text == "noexec":
		return errors.New("its home directory is mounted with noexec: install this build of dlnode on its PATH, " +
			"or make ~/.dlnode a link to a directory on another file system")
	}
	if err := p.greeted(text); err != nil {
		return err
	}
	if otherRelease := build.path == "" && p.hello.Release != h.version; otherRelease || p.hello.Protocol != host.Protocol {
		return missing
	}
	return nil
}

// upload sends a program from a block on, and returns the script's next answer.
func (h *hosts) upload(p *process, name string, build *program, block string) (string, error) {
	offset, err := strconv.ParseInt(block, 10, 32)
	if err != nil {
		return "", err
	}
	f, err := os.Open(build.path)
	if err != nil {
		return "", err
	}
	defer f.Close() // it is only read
	defer h.display.showTransfer(name, host.Transfer{})
	const stallLimit, partBytes = 2 * greetingLimit, 4 * blockBytes
	stalled := time.AfterFunc(stallLimit, p.kill)
	for offset *= blockBytes; offset < build.size && err == nil; offset += partBytes {
		h.display.showTransfer(name, host.Transfer{What: "the program", Done: offset, Total: build.size})
		_, err = io.CopyN(p.in, io.NewSectionReader(f, offset, build.size), min(partBytes, build.size-offset))
		stalled.Reset(stallLimit)
	}
	stalled.Stop()
	if err != nil {
		return "", cmp.Or(p.end(), err)
	}
	if _, err := p.expect(host.Greeting+"received", stallLimit); err != nil {
		return "", err
	}
	_, _ = fmt.Fprintln(p.in) // tells the script that the upload was not cut; expect reports a process that has ended
	return p.expect(host.Greeting, stallLimit)
}

// needsPrompt matches the messages of an ssh that may succeed if it can ask the user.
var needsPrompt = regexp.MustCompile(`Permission denied|Host key verification failed|Connection closed by UNKNOWN`)

// sshOptions turn off the settings that are meant for interactive logins, as scp does. All other settings of the user's
// configuration apply.
var sshOptions = strings.Fields("-T -x -a -o RemoteCommand=none -o ClearAllForwardings=yes -o PermitLocalCommand=no")

// login starts the script on a host, and returns the host's GOOS/GOARCH. All hosts are tried at once without prompts,
// and then one at a time with prompts, so that a question has the terminal to itself.
func (h *hosts) login(ctx context.Context, name string) (p *process, system string, err error) {
	args := slices.Concat(sshOptions, []string{"--", name, "exec sh -c '" + script + "'"})
	if p, err = startProcess(ctx, false, "ssh", append([]string{"-o", "BatchMode=yes"}, args...)...); err == nil {
		system, err = p.expect(scriptReady, greetingLimit)
	}
	_, declined := h.declined.Load(name)
	if err == nil || !needsPrompt.MatchString(err.Error()) || declined || !proc.CanPrompt() {
		return p, systemOf(system), err
	}
	h.terminal.Lock()
	defer h.terminal.Unlock()
	if notify.Closed(h.stop) {
		return nil, "", err
	}
	defer h.display.pause()()
	if p, err = startProcess(ctx, true, "ssh", args...); err != nil {
		return nil, "", err
	}
	asking, cancel := untilClosed(ctx, h.stop)
	defer cancel()
	defer context.AfterFunc(asking, func() { _ = p.cmd.Cancel() })() // it may have exited
	if system, err = p.expect(scriptReady, 0); err != nil && needsPrompt.MatchString(err.Error()) {
		h.declined.Store(name, true)
	} else if err != nil && asking.Err() != nil {
		err = errors.New("the login was interrupted")
	}
	return p, systemOf(system), err
}

// systemOf converts the output of "uname -sm" to GOOS/GOARCH.
func systemOf(uname string) string {
	return strings.NewReplacer(" x86_64", "/amd64", " aarch64", "/arm64", " ", "/").Replace(strings.ToLower(uname))
}
