package dispatch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/builds"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
	"github.com/dlnode/dlnode/internal/sys/socket"
)

// hosts starts host.Serve through ssh. Its methods are safe for concurrent use.
type hosts struct {
	version string
	display *display
	stop    <-chan struct{} // once it is closed, the user is asked nothing more
	finder  *builds.Finder
	early   *earlyLogins // may be nil

	mu       sync.Mutex
	recalled []string // the paths of the programs that earlier commands were given

	terminal sync.Mutex // held by an ssh that may prompt the user
	declined sync.Map   // the names of the hosts for which a prompt has failed; the user is not asked again
}

func newHosts(o Options, d *display) *hosts {
	finder := cmp.Or(o.finder, builds.NewFinder(o.Release, nil))
	finder.Log = d.log
	return &hosts{version: o.Release, display: d, stop: o.Stop, finder: finder, early: o.early}
}

const (
	scriptReady = "dlnode-ready "
	blockBytes  = 65536 // as in the script

	// script is the only command that a host runs. It passes through the user's login shell, which need not be a POSIX
	// shell, so it has no single quote, backslash, line break or exclamation mark.
	//
	// It reads the name b and the size n of a build, whose name begins its SHA-256. A client without a build for this
	// host first sends "find" and its release. If the host has that release, the client then sends "installed".
	script = `umask 077; cd || exit; echo; echo "` + scriptReady + `$(uname -sm)"; read b n || exit; ` +
		`say() { echo "` + host.Greeting + `$*"; }; ` +
		`serve() { exec "$1" host serve --bases .dlnode/bases .dlnode/runs; }; ` +
		// A command of ssh has a shorter PATH than a login, so it also looks where pip and go install programs.
		`has() { for p in "$(command -v dlnode)" "$PWD/.local/bin/dlnode" "$PWD/go/bin/dlnode"; do ` +
		`case $("$p" version 2>/dev/null </dev/null) in "dlnode $1, "*) return 0;; esac; done; false; }; ` +
		`while [ $b = find ]; do has "$n" && say found || say missing; read b n || exit; done; ` +
		`[ $b = installed ] && serve "$p"; d=.dlnode/bin/$b; t=$d/new-$(uname -n)-$$; ` +
		`sum() { sha256sum || shasum -a 256 || openssl dgst -sha256 -r; }; ` +
		`good() { [ -x "$1" ] && [ "$(sum <"$1" 2>/dev/null | cut -c1-16)" = $b ]; }; ` +
		`try() { good "$1" && serve "$1"; }; ` +
		// It runs the build if the host has it, and otherwise checks that it could run an upload.
		`try $d/dlnode; try "$(command -v dlnode)"; ` +
		`mkdir -p $d && touch $t && chmod 700 $t || exit; [ -x $t ] || { rm $t; say noexec; exit; }; rm $t; ` +
		// An upload resumes at block k of the partial file. Concurrent uploads write the same bytes to the same places.
		// Each verifies its own copy, since a file that is open for writing cannot be run.
		// If the result is corrupt, the next attempts use a file of their own, which no other login deletes.
		`f=$d/part; size() { cat $f 2>/dev/null | wc -c; }; ` +
		`for attempt in 1 2 3; do k=$(($(size) / 65536)); [ $((k * 65536)) -lt $n ] || k=0; say send $k; ` +
		`e=$(head -c $((n - k * 65536)) | dd of=$f bs=65536 seek=$k conv=notrunc 2>&1) || ` +
		`{ rm -f $f; echo "$e" | head -n 1 >&2; exit 1; }; say received; read more || exit; ` +
		`good $d/dlnode || { cp $f $t && chmod 700 $t && good $t && mv -f $t $d/dlnode; }; ` +
		`rm -f $t $f; try $d/dlnode; f=$t.part; trap "rm -f $f; exit 1" EXIT HUP PIPE; done; ` +
		`echo "the copy in $d is corrupt, or sha256sum is missing" >&2; exit 1`
)

// A session is a process at which the script waits for the name of a build.
type session struct {
	*process
	platform builds.Platform // of the host
}

// start starts host.Serve on a host, and returns once its greeting has arrived. It sends the program if necessary.
func (h *hosts) start(ctx context.Context, name string) (*process, error) {
	var s session
	var err error
	early := h.early.take(ctx, name)
	if early != nil {
		s, err = early.session, early.err
	} else {
		s, err = loginWithoutPrompts(ctx, name)
	}
	if err != nil {
		if s, err = h.loginWithPrompts(ctx, name, err); err != nil {
			return nil, err
		}
	}
	if err := h.serve(ctx, s, name); err != nil {
		s.kill()
		mayHaveExpired := early != nil && early.err == nil && !errors.As(err, new(*builds.MissingError))
		if mayHaveExpired && ctx.Err() == nil {
			return h.start(ctx, name)
		}
		return nil, err
	}
	return s.process, nil
}

// serve answers the script until it has started the program.
func (h *hosts) serve(ctx context.Context, s session, name string) error {
	p := s.process
	build, err := h.program(ctx, p, s.platform)
	if err != nil {
		return err
	}
	request := "installed"
	if build != nil {
		request = fmt.Sprint(build.Name, " ", len(build.Content))
	}
	_, _ = fmt.Fprintln(p.in, request) // expect reports a process that has ended
	text, err := p.expect(host.Greeting, greetingLimit)
	for build != nil && strings.HasPrefix(text, "send ") {
		if text, err = h.upload(p, name, build, strings.TrimPrefix(text, "send ")); err != nil {
			return fmt.Errorf("cannot send the program: %w", err)
		}
	}
	switch {
	case err != nil:
		return err
	case text == "noexec":
		return errors.New("its home directory is mounted with noexec: install this build of dlnode on its PATH, " +
			"or make ~/.dlnode a link to a directory on another file system")
	}
	if err := p.greeted(text); err != nil {
		return err
	}
	if p.hello.Protocol != host.Protocol {
		return fmt.Errorf("its dlnode has the release %s: add --program with a build of %s for %s",
			p.hello.Release, h.version, s.platform)
	}
	return nil
}

// upload sends a program from a block on, and returns the script's next answer.
func (h *hosts) upload(p *process, name string, build *builds.Build, block string) (string, error) {
	offset, err := strconv.ParseInt(block, 10, 32)
	if err != nil {
		return "", err
	}
	content := bytes.NewReader(build.Content)
	size := content.Size()
	defer h.display.showTransfer(name, host.Transfer{})
	const stallLimit, partBytes = 2 * greetingLimit, 4 * blockBytes
	stalled := time.AfterFunc(stallLimit, p.kill)
	for offset *= blockBytes; offset < size && err == nil; offset += partBytes {
		h.display.showTransfer(name, host.Transfer{What: "the program", Done: offset, Total: size})
		_, err = io.CopyN(p.in, io.NewSectionReader(content, offset, size), min(partBytes, size-offset))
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

// sshArguments returns the arguments with which ssh starts the script on a host.
func sshArguments(name string) []string {
	return slices.Concat(sshOptions, []string{"--", name, "exec sh -c '" + script + "'"})
}

// loginWithoutPrompts starts the script on a host. All hosts are tried at once in this way.
func loginWithoutPrompts(ctx context.Context, name string) (session, error) {
	p, err := startProcess(ctx, false, "ssh", append([]string{"-o", "BatchMode=yes"}, sshArguments(name)...)...)
	if err != nil {
		return session{}, err
	}
	uname, err := p.expect(scriptReady, greetingLimit)
	if err != nil {
		advice := socket.Local.OutgoingAdvice(err.Error())
		if advice != "" && strings.HasPrefix(err.Error(), "ssh: connect") {
			err = fmt.Errorf("%w. %s", err, advice)
		}
	}
	return session{p, builds.PlatformOf(uname)}, err
}

// loginWithPrompts tries again after the failure of loginWithoutPrompts, if a prompt may help. Hosts are tried one at a
// time, so that a question has the terminal to itself.
func (h *hosts) loginWithPrompts(ctx context.Context, name string, failure error) (session, error) {
	_, declined := h.declined.Load(name)
	if !needsPrompt.MatchString(failure.Error()) || declined || !proc.CanPrompt() {
		return session{}, failure
	}
	h.terminal.Lock()
	defer h.terminal.Unlock()
	if notify.Closed(h.stop) {
		return session{}, failure
	}
	defer h.display.pause()()
	p, err := startProcess(ctx, true, "ssh", sshArguments(name)...)
	if err != nil {
		return session{}, err
	}
	asking, cancel := untilClosed(ctx, h.stop)
	defer cancel()
	defer context.AfterFunc(asking, func() { _ = p.cmd.Cancel() })() // it may have exited
	uname, err := p.expect(scriptReady, 0)
	if err != nil && needsPrompt.MatchString(err.Error()) {
		h.declined.Store(name, true)
	} else if err != nil && asking.Err() != nil {
		err = errors.New("the login was interrupted")
	}
	return session{p, builds.PlatformOf(uname)}, err
}
