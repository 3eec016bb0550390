package remote

import (
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/sys/card"
)

// A Driver has the cards of the child.
type Driver interface {
	List() ([]card.Info, error)
	// Open returns a card, all of whose copies use the memory of window.
	Open(number int, window []byte) (card.Device, error)
}

type server struct {
	driver Driver
	device card.Device
	window []byte
	ended  chan error // receives the result of each line
}

// Serve is the main function of the child. It returns when the parent has ended, even if a call hangs.
func Serve(driver Driver) error {
	window, err := mapWindow(windowFile)
	if err != nil {
		return fmt.Errorf("only dlnode starts this program: %w", err)
	}
	s := &server{driver: driver, window: window, ended: make(chan error)}
	go s.serve(0)
	if err := <-s.ended; !errors.Is(err, io.EOF) && !errors.Is(err, unix.ECONNRESET) && !errors.Is(err, unix.EPIPE) {
		return err
	}
	return nil
}

func mapWindow(descriptor int) ([]byte, error) {
	return unix.Mmap(descriptor, 0, windowBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

// serve answers the calls of a line.
func (s *server) serve(line int) {
	socket := os.NewFile(uintptr(firstLine+line), "dlnode")
	requests, replies := gob.NewDecoder(socket), gob.NewEncoder(socket)
	for {
		var r request
		err := requests.Decode(&r)
		if err == nil {
			answer := reply{Version: version}
			if err := s.answer(r, &answer); err != nil {
				answer.Error = cmp.Or(err.Error(), "an unknown error")
			}
			err = replies.Encode(answer)
		}
		if err != nil {
			s.ended <- err
			return
		}
	}
}

func (s *server) answer(r request, answer *reply) (err error) {
	switch r.Method {
	case list:
		answer.Cards, err = s.driver.List()
	case open:
		if s.device, err = s.driver.Open(int(r.Number), s.window); err != nil {
			return err
		}
		answer.Cards = []card.Info{s.device.Info()}
		for line := 1; line < r.Lines; line++ {
			go s.serve(line)
		}
	case spare:
		answer.Number, err = asNumber(s.device.Spare())
	case allocate:
		answer.Number, err = asNumber(s.device.Allocate(int(r.Number)))
	case free:
		err = s.device.Free(card.Address(r.Number))
	case load:
		answer.Number, err = asNumber(s.device.Load(r.Module))
	case unload:
		err = s.device.Unload(card.Kernel(r.Number))
	case record:
		answer.Number, err = asNumber(s.device.Record(r.Launches))
	case forget:
		err = s.device.Forget(card.Graph(r.Number))
	case do:
		commands := make([]card.Command, len(r.Commands))
		for i, c := range r.Commands {
			data := s.window[c.Offset:][:c.Bytes]
			commands[i] = card.Command{Action: c.Action, Address: c.Address, Data: data, Graph: c.Graph}
		}
		err = s.device.Do(commands, 0)
	}
	return err
}

func asNumber[T ~int64 | ~uint64](x T, err error) (uint64, error) { return uint64(x), err }
