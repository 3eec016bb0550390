package samehost

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"
)

func TestMessagesStayInOrderThoughSomeGoOverTheStream(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	draw := rand.New(rand.NewPCG(seed, 0))
	a, b := ends(t)
	b.SetMode(Polling)
	messages := make([][]byte, 5000)
	for i := range messages {
		messages[i] = bytes.Repeat([]byte{byte(i), byte(i >> 8)}, 1+draw.IntN(1<<draw.IntN(12))) // some are too large
	}
	stream := make(chan []byte, len(messages))
	go func() {
		over := uint64(0)
		for _, m := range messages {
			if len(m)%7 > 0 {
				if posted, _ := a.Post(m, over); posted {
					continue
				}
			}
			over++
			stream <- m
		}
	}()
	for i, over := 0, uint64(0); i < len(messages); {
		m, err := b.NextMail(over)
		if err != nil {
			t.Fatal(err)
		}
		if m == nil {
			select {
			case m = <-stream:
				for early, err := b.NextMail(over); early != nil || err != nil; early, err = b.NextMail(over) { // posted since
					if err != nil || !bytes.Equal(early, messages[i]) {
						t.Fatalf("message %d is another one: %v", i, err)
					}
					i++
				}
				over++
			default:
				runtime.Gosched()
				continue
			}
		}
		if !bytes.Equal(m, messages[i]) {
			t.Fatalf("message %d is another one", i)
		}
		i++
	}
}

func TestAnEndIsWokenOnceUnlessItPolls(t *testing.T) {
	a, b := ends(t)
	post := func(wantPosted, wantWake bool) {
		t.Helper()
		if posted, wake := a.Post([]byte("x"), 0); posted != wantPosted || wake != wantWake {
			t.Fatalf("posted %v, wake %v", posted, wake)
		}
	}
	read := func() {
		t.Helper()
		if m, err := b.NextMail(0); string(m) != "x" || err != nil {
			t.Fatalf("%q, %v", m, err)
		}
	}
	post(false, false) // b does not read its mailbox yet
	b.SetMode(OnWake)
	post(true, true)
	post(true, false)
	read()
	post(true, true) // b may have read the mailbox before the second message
	b.SetMode(Polling)
	post(true, false)
	for range 3 {
		read()
	}
	b.SetMode(OnWake)
	post(true, true)
}
