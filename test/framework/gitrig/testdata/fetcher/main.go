// Command fetcher is what links gitsrc and nothing else of perch, so that what the source costs can be told from what
// rendering costs. Usage: fetcher URL CACHE. For each number on its standard input it fetches so many times, and says in
// one line of JSON where that left it.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
)

// answer is read by package gitrig.
type answer struct {
	Commit     string // of the last fetch
	Heap       uint64 // bytes of it that are alive after a collection
	Goroutines int
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: fetcher URL CACHE")
	}
	config := gitsrc.Config{URL: os.Args[1], Ref: "main", Dir: os.Args[2], Timeout: time.Minute}
	if dir := os.Getenv("SSH_FILES"); strings.HasPrefix(config.URL, "ssh:") {
		config.Auth.SSHKeyFile, config.Auth.KnownHostsFile = dir+"/key", dir+"/known_hosts"
	}
	source, err := gitsrc.New(config)
	if err != nil {
		log.Fatal(err)
	}
	defer source.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		times, err := strconv.Atoi(lines.Text())
		if err != nil {
			log.Fatalf("how many times to fetch: %v", err)
		}
		said, err := fetch(source, times)
		if err != nil {
			log.Fatal(err)
		}
		if err := json.NewEncoder(os.Stdout).Encode(said); err != nil {
			log.Fatal(err)
		}
	}
}

// accepted is what the last fetch gave, as an agent remembers it.
var accepted gitsrc.Accepted

// fetch fetches, and collects garbage only when asked for no fetch at all: a collection after each would be a cost, and a
// saving of memory, that perch does not have.
func fetch(source *gitsrc.Source, times int) (answer, error) {
	var a answer
	for n := range times {
		commit, err := source.Fetch(context.Background(), accepted)
		if err != nil {
			return a, fmt.Errorf("fetch %d of %d: %w", n+1, times, err)
		}
		a.Commit, accepted = commit.Hash, commit.Accepted
	}
	if times == 0 {
		runtime.GC()
		runtime.GC() // what the first one found only finalizers or pools holding
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		a.Heap = memory.HeapAlloc
	}
	a.Goroutines = runtime.NumGoroutine()
	return a, nil
}
