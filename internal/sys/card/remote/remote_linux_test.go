package remote

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// The emulated cards of the child.
const (
	cards         = "ok,hang:1"
	sound, hanger = 0, 1
)

// parentVariable makes the test's program a parent that never closes its card.
const parentVariable = "REMOTE_TEST_PARENT"

func TestMain(m *testing.M) {
	run := func() error { return runWithChild(m) }
	if os.Getenv(parentVariable) != "" {
		run = beParent
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func runWithChild(m *testing.M) error {
	dir, err := os.MkdirTemp("", programName)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.Command("go", "build", "-o", dir, "../../../../cmd/dlnode-card").CombinedOutput(); err != nil {
		return fmt.Errorf("building the child: %w\n%s", err, out)
	}
	path := dir + string(os.PathListSeparator) + os.Getenv("PATH")
	if err := errors.Join(os.Setenv("PATH", path), os.Setenv("DLNODE_EMULATED_GPUS", cards)); err != nil {
		return err
	}
	m.Run()
	return nil
}

func openCard(t *testing.T, number int) *device {
	t.Helper()
	c, err := Open(number)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c.(*device)
}

// storing returns a module that stores a number at the address in its parameter.
func storing(number int) string {
	k := ptx.New(1)
	k.Store(ptx.Array{Address: k.Param(), Type: ptx.U32}, ptx.At(0), k.Const(ptx.U32, number), k.Bool(true))
	return ptx.Module(k.Text())
}

// recordStoring returns the graph that runs a kernel of storing, and the address that it writes.
func recordStoring(c card.Device, kernel card.Kernel) (card.Graph, card.Address, error) {
	address, err := c.Allocate(16)
	if err != nil {
		return 0, 0, err
	}
	graph, err := c.Record([]card.Launch{{Kernel: kernel, Blocks: 1, Threads: 1, Args: []card.Address{address}}})
	return graph, address, err
}

func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one with %q", err, want)
	}
}

func TestTheChildListsItsCardsAndReportsErrors(t *testing.T) {
	t.Parallel()
	if all, err := List(); err != nil || len(all) != 2 || all[1].String() != "cuda:1 (emulated)" {
		t.Errorf("the cards are %v (%v)", all, err)
	}
	_, err := Open(2)
	expectError(t, err, "only 2 emulated GPUs")

	c := openCard(t, sound)
	_, err = c.Load("no module")
	expectError(t, err, "no entry point")
	if _, err := c.Load(storing(1)); err != nil {
		t.Errorf("after an error: %v", err)
	}
}

func TestCopiesMayExceedTheWindow(t *testing.T) {
	t.Parallel()
	const small, large = 1001, windowBytes + 3<<20 + 5
	c, data, got := openCard(t, sound), make([]byte, small+large), make([]byte, small+large)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it cannot fail
	address, err := c.Allocate(len(data))
	if err != nil {
		t.Fatal(err)
	}
	err = c.Do([]card.Command{
		{Action: card.Write, Address: address, Data: data[:small]},
		{Action: card.Write, Address: address + small, Data: data[small:]},
		{Action: card.Read, Address: address + large, Data: got[large:]},
		{Action: card.Read, Address: address, Data: got[:large]},
	}, 0)
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("the data have changed (%v)", err)
	}
}

func TestKernelsLoadInParallel(t *testing.T) {
	t.Parallel()
	c, kernels := openCard(t, sound), make([]card.Kernel, 3*mostCompilers)
	var loaders sync.WaitGroup
	for i := range kernels {
		loaders.Go(func() {
			var err error
			if kernels[i], err = c.Load(storing(i)); err != nil {
				t.Error(err)
			}
		})
	}
	loaders.Wait()
	for i, kernel := range kernels {
		graph, address, err := recordStoring(c, kernel)
		if err != nil {
			t.Fatal(err)
		}
		word := make([]byte, 4)
		read := card.Command{Action: card.Read, Address: address, Data: word}
		err = c.Do([]card.Command{{Action: card.Run, Graph: graph}, read}, 0)
		if got := binary.LittleEndian.Uint32(word); err != nil || int(got) != i {
			t.Errorf("kernel %d stores %d (%v)", i, got, err)
		}
	}
}

func TestEachCallFailsOnceTheChildIsKilled(t *testing.T) {
	t.Parallel()
	const want = "it has disappeared: the process of its driver has ended (signal: killed)"
	c := openCard(t, sound)
	if err := c.process.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-c.exited
	_, err := c.Spare()
	expectError(t, err, want)
	_, err = c.Load(storing(1))
	expectError(t, err, want)
}

// openHanger returns a card, and the request for a graph that never ends on it.
func openHanger() (*device, request, error) {
	c, err := Open(hanger)
	if err != nil {
		return nil, request{}, err
	}
	kernel, err := c.Load(storing(1))
	if err != nil {
		return nil, request{}, errors.Join(err, c.Close())
	}
	graph, _, err := recordStoring(c, kernel)
	if err != nil {
		return nil, request{}, errors.Join(err, c.Close())
	}
	return c.(*device), request{Method: do, Commands: []command{{Action: card.Run, Graph: graph}}}, nil
}

func TestAChildThatHangsIsEnded(t *testing.T) {
	t.Parallel()
	c, r, err := openHanger()
	if err != nil {
		t.Fatal(err)
	}
	c.info.Patience = 50 * time.Millisecond
	expectError(t, c.Do([]card.Command{{Action: card.Run, Graph: r.Commands[0].Graph}}, 0), "it hangs")
	<-c.exited
	_, err = c.Spare()
	expectError(t, err, "it hangs")
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

// beParent lets its child hang, prints the child's process ID, and waits until its own input ends.
func beParent() error {
	c, r, err := openHanger()
	if err != nil {
		return err
	}
	if err := c.lines[0].requests.Encode(r); err != nil {
		return err
	}
	fmt.Println(c.process.Process.Pid)
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

func TestAChildEndsWithItsParentEvenIfItHangs(t *testing.T) {
	t.Parallel()
	parent := exec.Command(os.Args[0])
	parent.Env, parent.Stderr = append(os.Environ(), parentVariable+"=1"), os.Stderr
	_, inputErr := parent.StdinPipe()
	output, outputErr := parent.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, parent.Start()); err != nil {
		t.Fatal(err)
	}
	var id int
	if _, err := fmt.Fscanln(bufio.NewReader(output), &id); err != nil {
		t.Fatal(errors.Join(err, parent.Process.Kill(), parent.Wait()))
	}
	child, err := unix.PidfdOpen(id, 0)
	err = errors.Join(err, parent.Process.Kill())
	_ = parent.Wait() // it reports the signal
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(child)

	ended := 0
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		ended, err = unix.Poll([]unix.PollFd{{Fd: int32(child), Events: unix.POLLIN}}, int(time.Minute.Milliseconds()))
	}
	if ended != 1 {
		err = errors.Join(err, unix.PidfdSendSignal(child, unix.SIGKILL, nil, 0))
		t.Errorf("the child outlives its parent (%v)", err)
	}
}

func TestTheChildSurvivesTheSignalsThatStopAJob(t *testing.T) {
	t.Parallel()
	c := openCard(t, 0)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1} {
		if err := c.process.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
	}
	for range 100 { // a handler that ends the process runs on another thread than the calls
		if _, err := c.Spare(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnAnswerCountsAlthoughItsDeadlineHasPassedInASuspension(t *testing.T) {
	t.Parallel()
	l := openCard(t, 0).lines[0]
	if err := errors.Join(l.requests.Encode(request{Method: spare}), l.socket.SetDeadline(time.Now())); err != nil {
		t.Fatal(err)
	}
	if err := l.replies.Decode(new(reply)); err != nil {
		t.Error(err)
	}
}
