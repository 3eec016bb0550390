package main

import "testing"

func TestOnlyALaterRequestGivesUpAWait(t *testing.T) {
	l, _ := newLifeline(t.Context())
	l.interrupt()
	first := l.untilGivenUp()
	l.stopLine()
	if first.Err() != nil {
		t.Error("the line that repeats a SIGINT has ended the wait")
	}
	l.stopLine()
	if first.Err() == nil {
		t.Error("another line has not ended the wait")
	}
	second := l.untilGivenUp()
	if second.Err() != nil {
		t.Error("an earlier line has ended a later wait")
	}
	l.end()
	if second.Err() == nil || l.untilGivenUp().Err() == nil {
		t.Error("a wait outlasts standard input")
	}
}
