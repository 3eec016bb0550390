package remote

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A child is a running dlnode-card.
type child struct {
	process *exec.Cmd
	output  bytes.Buffer  // of the process; complete once exited is closed
	exited  chan struct{} // is closed when the process has ended
	lines   []*line
	window  []byte

	ending sync.Once
	cause  error // why the child was ended
}

type line struct {
	socket   net.Conn
	requests *gob.Encoder
	replies  *gob.Decoder
}

// A lenient connection looks once more for an answer after its deadline. That also passes while dlnode is suspended, as
// by Ctrl-Z or by a scheduler, and the child may have been suspended too.
type lenient struct{ net.Conn }

const grace = 2 * time.Second

func (c lenient) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return n, err
	}
	if err := c.SetReadDeadline(time.Now().Add(grace)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func inMemory(name string) (*os.File, error) {
	descriptor, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(descriptor), name), nil
}

// start runs the child with some lines.
func start(lines int) (_ *child, err error) {
	program, err := openProgram()
	if err != nil {
		return nil, err
	}
	c := &child{process: exec.Command(fmt.Sprint("/proc/self/fd/", programFile)), exited: make(chan struct{})}
	c.process.Args[0], c.process.ExtraFiles = programName, []*os.File{program}
	c.process.Stdout, c.process.Stderr = &c.output, &c.output
	// Ctrl-C must not reach the child before it ignores signals.
	c.process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	defer func() {
		for _, inherited := range c.process.ExtraFiles {
			err = errors.Join(err, inherited.Close())
		}
	}()
	err = c.shareWindow()
	for ; err == nil && lines > 0; lines-- {
		err = c.addLine()
	}
	if err == nil {
		err = c.process.Start()
	}
	if errors.Is(err, os.ErrNotExist) { // the program is open, so its loader is missing
		err = errors.New("this system lacks glibc, which NVIDIA's driver needs; use an image that has it")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("starting %s: %w", programName, err), c.release())
	}
	go func() {
		_ = c.process.Wait() // ProcessState has the result
		close(c.exited)
	}()
	return c, nil
}

func (c *child) shareWindow() error {
	file, err := inMemory("window")
	if err != nil {
		return err
	}
	c.process.ExtraFiles = append(c.process.ExtraFiles, file)
	if err := file.Truncate(windowBytes); err != nil {
		return err
	}
	c.window, err = mapWindow(int(file.Fd()))
	return err
}

func (c *child) addLine() error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	own := os.NewFile(uintptr(pair[0]), programName)
	c.process.ExtraFiles = append(c.process.ExtraFiles, os.NewFile(uintptr(pair[1]), "dlnode"))
	socket, err := net.FileConn(own)
	if err == nil {
		c.lines = append(c.lines, &line{socket, gob.NewEncoder(socket), gob.NewDecoder(lenient{socket})})
	}
	return errors.Join(err, own.Close())
}

// call makes a call on a line. If the child does not answer in time, or at all, it ends the child.
func (c *child) call(l *line, r request, patience time.Duration) (answer reply, err error) {
	if err = l.socket.SetDeadline(time.Now().Add(patience)); err == nil {
		err = l.requests.Encode(r)
	}
	if err == nil {
		err = l.replies.Decode(&answer)
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return answer, c.end(fmt.Errorf("it hangs: it has not answered for %v", patience.Round(time.Second)))
	case err != nil:
		return answer, c.end(nil)
	case answer.Version != version:
		return answer, c.end(fmt.Errorf("%s is of another release; %s", programName, howToInstall))
	case answer.Error != "":
		return answer, errors.New(answer.Error)
	}
	return answer, nil
}

// exitWait bounds the wait for a killed child, which a hung driver may keep in the kernel.
const exitWait = 10 * time.Second

// end kills the child, and returns the cause of the first call. nil means that the child has failed by itself.
func (c *child) end(cause error) error {
	c.ending.Do(func() {
		_ = c.process.Process.Kill() // it may have ended
		state := "it does not exit"
		select {
		case <-c.exited:
			complaint, _, _ := strings.Cut(c.output.String(), "\n")
			state = strings.TrimSuffix(fmt.Sprint(c.process.ProcessState, ": ", complaint), ": ")
		case <-time.After(exitWait):
		}
		c.cause = cause
		if cause == nil {
			c.cause = fmt.Errorf("it has disappeared: the process of its driver has ended (%s)", state)
		}
	})
	return c.cause
}

// close ends the child, which frees all that it holds on the card. No call may be running.
func (c *child) close() error {
	_ = c.end(errors.New("it has been closed"))
	return c.release()
}

func (c *child) release() (err error) {
	for _, l := range c.lines {
		err = errors.Join(err, l.socket.Close())
	}
	if c.window != nil {
		err = errors.Join(err, unix.Munmap(c.window))
	}
	return err
}
