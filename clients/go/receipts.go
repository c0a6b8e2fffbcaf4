package cairnstore

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	receiptMax = 1 << 20
	logKey     = 1
	witnessKey = 4
)

// ReceiptOptions select a version of the object, or the change at a position in the bucket.
type ReceiptOptions struct {
	VersionID, Position string
	// Wait is how long to wait for a receipt that is not there yet, by default 30 seconds.
	Wait time.Duration
}

// Receipt returns the proof that an object was stored, or that a change was made.
func (c *Client) Receipt(ctx context.Context, address string, options ReceiptOptions) (string, error) {
	wanted, err := c.object(address)
	if err != nil {
		return "", err
	}
	left := int(options.Wait / time.Second)
	if options.Wait == 0 {
		left = 30
	}
	query := values{"bucket": wanted.bucket, "key": wanted.key, "version": options.VersionID, "position": options.Position}
	for ; ; left -= 20 {
		if query["wait"] = "20"; left < 20 {
			query["wait"] = strconv.Itoa(left)
		}
		got, err := c.send(ctx, call{method: "GET", path: "/v1/receipts", query: query})
		if err == nil {
			return string(got.body), nil
		}
		if got.status != 409 || left <= 20 {
			return "", err
		}
	}
}

// Salt returns the salt that Verify needs for an object, if it is encrypted. It ends with the object. An empty versionID
// means the current version.
func (c *Client) Salt(ctx context.Context, address, versionID string) (string, error) {
	wanted, err := c.object(address)
	if err != nil {
		return "", err
	}
	wanted.version = versionID
	got, err := wanted.head(ctx, values{"x-cairn-salt-mode": "ENABLED"})
	return got.headers.Get("x-cairn-digest-salt"), err
}

// VerifyOptions are what a receipt has to show besides the signature of its log.
type VerifyOptions struct {
	// File must have the content that the entry names.
	File string
	// PartSize is that of a multipart upload whose entry has no DigestKind. It is otherwise guessed.
	PartSize int64
	// Witnesses are public keys, of which Quorum must have signed, by default all.
	Witnesses []string
	Quorum    int
	// Salt is needed to compare the file with an encrypted object.
	Salt string
}

func invalid(format string, arguments ...any) error {
	return failure("InvalidReceipt", format, arguments...)
}

// Verify returns the entry that a receipt proves. It needs only the public key of the log.
func Verify(receipt, key string, options VerifyOptions) (Change, error) {
	if options.Salt != "" && options.File == "" {
		return Change{}, failure("InvalidArgument", "a salt needs a file")
	}
	if len(receipt) > receiptMax {
		return Change{}, invalid("it is too long")
	}
	lines := strings.Split(strings.TrimSpace(strings.TrimPrefix(receipt, "\ufeff")), "\n")
	for index, line := range lines {
		lines[index] = strings.TrimSpace(line)
	}
	parts := strings.Split(strings.Join(lines, "\n"), "\n\n")
	name, _, _ := strings.Cut(strings.TrimSpace(key), "+")
	if len(parts) != 3 || !strings.HasPrefix(parts[1], name+"\n") || signer(key, logKey, parts[1], parts[2]) == "" {
		return Change{}, invalid("the key of the log has not signed it")
	}
	signers, needed := map[string]bool{}, options.Quorum
	for _, witness := range options.Witnesses {
		fields := append(strings.SplitN(strings.TrimSpace(witness), "+", 3), "", "")
		if public := decode(fields[2]); len(public) != 1+ed25519.PublicKeySize || public[0] != witnessKey {
			return Change{}, invalid("%s is not an Ed25519 key of a witness", fields[0])
		}
		signers[signer(witness, witnessKey, parts[1], parts[2])] = true
	}
	if delete(signers, ""); needed == 0 {
		needed = len(options.Witnesses)
	}
	if len(signers) < needed {
		return Change{}, invalid("%d witnesses have signed it, and %d are needed", len(signers), needed)
	}
	line := proven(strings.Split(parts[0], "\n"), strings.Split(parts[1], "\n"))
	if line == nil {
		return Change{}, invalid("its entry is not in the signed log")
	}
	entry, err := parseChange(line)
	if err == nil && options.File != "" {
		err = checkContent(options.File, entry, options.PartSize, options.Salt)
	}
	if err != nil {
		return Change{}, err
	}
	return entry, nil
}

func decode(text string) []byte {
	decoded, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	return decoded
}

func hashOf(parts ...[]byte) []byte {
	sum := sha256.Sum256(bytes.Join(parts, nil))
	return sum[:]
}

// signer returns the public key if it has signed the checkpoint.
func signer(key string, kind byte, body, signatures string) string {
	fields := append(strings.SplitN(strings.TrimSpace(key), "+", 3), "", "")
	public := decode(fields[2])
	if len(public) != 1+ed25519.PublicKeySize || public[0] != kind {
		return ""
	}
	for _, line := range strings.Split(signatures, "\n") {
		signature, message := decode(strings.TrimPrefix(line, "— "+fields[0]+" ")), body+"\n"
		if len(signature) < 12 || !strings.EqualFold(hex.EncodeToString(signature[:4]), fields[1]) {
			continue
		}
		if signature = signature[4:]; kind == witnessKey {
			message = fmt.Sprintf("cosignature/v1\ntime %d\n%s", binary.BigEndian.Uint64(signature), message)
			signature = signature[8:]
		}
		if ed25519.Verify(public[1:], []byte(message), signature) {
			return string(public)
		}
	}
	return ""
}

// proven returns the entry if its hashes lead to the root of the checkpoint (RFC 9162, section 2.1.3.2).
func proven(proof, checkpoint []string) []byte {
	if len(proof) < 3 || len(checkpoint) < 3 || proof[0] != "c2sp.org/tlog-proof@v1" {
		return nil
	}
	index, badIndex := strconv.ParseUint(strings.TrimPrefix(proof[2], "index "), 10, 64)
	size, badSize := strconv.ParseUint(checkpoint[1], 10, 64)
	if badIndex != nil || badSize != nil || index >= size {
		return nil
	}
	entry := decode(strings.TrimPrefix(proof[1], "extra "))
	node, last := hashOf([]byte{0}, entry), size-1
	for _, line := range proof[3:] {
		sibling := decode(line)
		if last == 0 || len(sibling) != sha256.Size {
			return nil
		}
		if index&1 == 1 || index == last {
			for node = hashOf([]byte{1}, sibling, node); index != 0 && index&1 == 0; {
				index, last = index>>1, last>>1
			}
		} else {
			node = hashOf([]byte{1}, node, sibling)
		}
		index, last = index>>1, last>>1
	}
	if last != 0 || !bytes.Equal(node, decode(checkpoint[2])) {
		return nil
	}
	return entry
}
