// The model of NAME: what one correct copy of the service answers, and what its clients ask (see
// docs/own-model.md).
//
// Change day and client for your system. The package tribunal talks to Tribunal.
package main

import "tribunaltest/tribunal"

var rooms = []string{"red", "green", "blue"}

// day has the bookings of one day, which is one key.
type day struct {
	guests map[string]string
}

// booking is the argument of an operation. As for encoding/json, its fields must be exported.
type booking struct {
	Room  string `json:"room"`
	Guest string `json:"guest"`
}

func newDay() *day {
	return &day{guests: map[string]string{}}
}

func (d *day) book(b booking) bool {
	if _, isTaken := d.guests[b.Room]; isTaken {
		return false
	}
	d.guests[b.Room] = b.Guest
	return true
}

func (d *day) cancel(b booking) bool {
	if d.guests[b.Room] != b.Guest {
		return false
	}
	delete(d.guests, b.Room)
	return true
}

func (d *day) bookings() map[string]string {
	return d.guests
}

// client is one visit of a client to one day. Ask returns the answer, or nil if there was none.
func client(visit *tribunal.Visit) {
	wish := booking{Room: rooms[visit.Rand.Intn(len(rooms))], Guest: visit.Name}
	isBooked := visit.Ask("book", wish) == true
	visit.Ask("bookings", nil)
	if isBooked && visit.Rand.Float64() < 0.9 {
		visit.Ask("cancel", wish)
	}
}

func main() {
	tribunal.ServeModel(newDay, client,
		tribunal.Change("book", (*day).book),
		tribunal.Change("cancel", (*day).cancel),
		tribunal.Read("bookings", (*day).bookings),
	)
}
