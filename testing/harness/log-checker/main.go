// Command log-checker verifies Shanraq's transparency log with Go's sumdb packages and none of Shanraq's code.
//
//	log-checker KEY checkpoint  CHECKPOINT
//	log-checker KEY inclusion   CHECKPOINT INDEX ENTRY HASH...
//	log-checker KEY consistency OLD_CHECKPOINT CHECKPOINT HASH...
//	log-checker KEY proof       TLOG_PROOF ENTRY
//	log-checker KEY tile-paths  CHECKPOINT
//	log-checker KEY tiles       CHECKPOINT DIRECTORY
//
// Checkpoints and TLOG_PROOF are files. Entries and hashes are in Base64. A failed check exits with 1.
package main

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

const tileHeight = 8

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func require(condition bool, problem string) {
	if !condition {
		check(errors.New(problem))
	}
}

func main() {
	key, command, args := must(note.NewVerifier(os.Args[1])), os.Args[2], os.Args[3:]
	file := must(os.ReadFile(args[0]))
	switch command {
	case "checkpoint":
		fmt.Println(openCheckpoint(key, file).N)
	case "inclusion":
		checkInclusion(openCheckpoint(key, file), args[1], args[2], args[3:])
	case "consistency":
		old, tree := openCheckpoint(key, file), openCheckpoint(key, must(os.ReadFile(args[1])))
		check(tlog.CheckTree(parseHashes(args[2:]), tree.N, tree.Hash, old.N, old.Hash))
	case "proof":
		head, checkpoint, _ := strings.Cut(string(file), "\n\n")
		lines := strings.Split(head, "\n")
		require(lines[0] == "c2sp.org/tlog-proof@v1" && strings.HasPrefix(lines[1], "extra "), "malformed header")
		checkInclusion(openCheckpoint(key, []byte(checkpoint)), strings.TrimPrefix(lines[2], "index "), args[1], lines[3:])
	case "tile-paths":
		for _, tile := range tiles(openCheckpoint(key, file)) {
			fmt.Println(tilePath(tile))
		}
	case "tiles":
		checkTiles(openCheckpoint(key, file), args[1])
	default:
		panic("unknown command " + command)
	}
}

// openCheckpoint verifies the signature, and parses the text as C2SP tlog-checkpoint defines it.
func openCheckpoint(key note.Verifier, signed []byte) tlog.Tree {
	origin, rest, _ := strings.Cut(must(note.Open(signed, note.VerifierList(key))).Text, "\n")
	require(origin == key.Name(), "the origin is not the key's name")
	// The format is that of Go's checksum database, whose parser insists on its own origin.
	return must(tlog.ParseTree([]byte("go.sum database tree\n" + rest)))
}

func parseHashes(texts []string) (hashes []tlog.Hash) {
	for _, text := range texts {
		hashes = append(hashes, must(tlog.ParseHash(text)))
	}
	return hashes
}

func checkInclusion(tree tlog.Tree, index, entry string, path []string) {
	leaf := tlog.RecordHash(must(base64.StdEncoding.DecodeString(entry)))
	check(tlog.CheckRecord(parseHashes(path), tree.N, tree.Hash, must(strconv.ParseInt(index, 10, 64)), leaf))
}

// tiles lists the tree's hash tiles, and its entry bundles as level -1.
func tiles(tree tlog.Tree) (all []tlog.Tile) {
	for _, tile := range tlog.NewTiles(tileHeight, 0, tree.N) {
		all = append(all, tile)
		if tile.L == 0 {
			tile.L = -1
			all = append(all, tile)
		}
	}
	return all
}

// tilePath converts the checksum database's path to that of C2SP tlog-tiles.
func tilePath(tile tlog.Tile) string {
	return strings.NewReplacer("tile/8/data/", "tile/entries/", "tile/8/", "tile/").Replace(tile.Path())
}

// checkTiles rebuilds the tree from the entry bundles, and compares its root and every hash tile.
func checkTiles(tree tlog.Tree, directory string) {
	read := func(tile tlog.Tile) []byte { return must(os.ReadFile(filepath.Join(directory, tilePath(tile)))) }
	var stored []tlog.Hash
	reader := tlog.HashReaderFunc(func(indexes []int64) (hashes []tlog.Hash, err error) {
		for _, index := range indexes {
			hashes = append(hashes, stored[index])
		}
		return hashes, nil
	})
	var size int64
	for _, tile := range tiles(tree) {
		if tile.L >= 0 {
			continue
		}
		for bundle := read(tile); len(bundle) > 0; size++ {
			end := 2 + int(binary.BigEndian.Uint16(bundle))
			stored = append(stored, must(tlog.StoredHashes(size, bundle[2:end], reader))...)
			bundle = bundle[end:]
		}
	}
	require(size == tree.N && must(tlog.TreeHash(size, reader)) == tree.Hash, "the entries lead to another root")
	for _, tile := range tiles(tree) {
		if tile.L >= 0 {
			require(bytes.Equal(read(tile), must(tlog.ReadTileData(tile, reader))), tilePath(tile)+" differs")
		}
	}
}
