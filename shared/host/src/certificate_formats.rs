//! Recognises the files that people have instead of a certificate or a key in PEM, and says how to convert them.

use memchr::memmem;

/// Says what a file is and how it becomes PEM, if it has another known format.
#[must_use]
pub fn other_format(file: &[u8]) -> Option<&'static str> {
    if file.starts_with(b"PK\x03\x04") || file.starts_with(b"\x1f\x8b") {
        return Some("it is an archive: unpack it, and name the PEM file in it");
    }
    if has(file, "-----BEGIN") {
        return None;
    }
    match file {
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => Some(
            "it is a Java keystore, not PEM: convert it with `keytool -importkeystore -srckeystore FILE -destkeystore both.p12 -deststoretype pkcs12` and `openssl pkcs12 -in both.p12 -nodes -out both.pem`",
        ),
        [0x30, 0x81, _, content @ ..]
        | [0x30, 0x82, _, _, content @ ..]
        | [0x30, 0x83, _, _, _, content @ ..]
        | [0x30, ..=0x80, content @ ..] => of_sequence(content),
        _ if file.starts_with(b"LS0tLS1CRUdJTi") => {
            Some("it is PEM that was encoded with base64 once more: decode it with `base64 -d`")
        }
        _ if file.starts_with(b"MII") => {
            Some("it is base64 without the lines -----BEGIN and -----END that PEM has")
        }
        _ if file.starts_with(b"PuTTY-User-Key-File") => {
            Some("it is a key of PuTTY for SSH, not the key of a certificate in PEM")
        }
        _ => None,
    }
}

/// Tells the binary formats apart by the first element of their outer ASN.1 sequence.
fn of_sequence(content: &[u8]) -> Option<&'static str> {
    match content {
        [0x02, 0x01, 0x03, ..] => Some(
            "it is PKCS#12 (.pfx, .p12), not PEM: convert it with `openssl pkcs12 -in FILE -nodes -out both.pem`, which then has the certificate and the key",
        ),
        [0x02, 0x01, ..] | [0x30, ..=0x80, 0x06, ..] => Some(
            "it is a key in DER, not PEM: convert it with `openssl pkey -inform der -in FILE -out key.pem`",
        ),
        [0x06, ..] => Some(
            "it is PKCS#7 (.p7b), not PEM: convert it with `openssl pkcs7 -inform der -in FILE -print_certs -out certificate.pem`",
        ),
        [0x30, 0x81..=0x83, ..] => Some(
            "it is a certificate in DER, not PEM: convert it with `openssl x509 -inform der -in FILE -out certificate.pem`",
        ),
        _ => None,
    }
}

/// Says what a text has instead of a certificate.
pub fn instead_of_certificate(file: &[u8]) -> &'static str {
    if has(file, "BEGIN PKCS7") {
        "the file is PKCS#7 (.p7b): convert it to PEM certificates with `openssl pkcs7 -in FILE -print_certs -out certificate.pem`"
    } else if has(file, "CERTIFICATE REQUEST-") {
        "the file is a request for a certificate (CSR): name the certificate that the authority has issued for it"
    } else if has(file, "BEGIN TRUSTED CERTIFICATE") {
        "the file has trust settings of OpenSSL: convert it to plain PEM with `openssl x509 -in FILE -out certificate.pem`"
    } else if has(file, "PRIVATE KEY-") {
        "the file contains no certificate, but a private key: the two files may be swapped"
    } else {
        "the file contains no certificate in PEM"
    }
}

/// Says what a text has instead of a key that can be read, if that is known.
pub fn instead_of_key(file: &[u8]) -> Option<&'static str> {
    if has(file, "BEGIN ENCRYPTED PRIVATE KEY") || has(file, "4,ENCRYPTED") {
        Some(
            "it is encrypted with a passphrase: write it as unencrypted PEM with `openssl pkey -in FILE -out key.pem`",
        )
    } else if has(file, "BEGIN OPENSSH PRIVATE KEY") {
        Some(
            "it has the format of OpenSSH: convert a copy to PEM with `ssh-keygen -p -m PKCS8 -f COPY`",
        )
    } else if has(file, "PRIVATE KEY") {
        None
    } else if has(file, "PUBLIC KEY-") {
        Some("the file contains only a public key")
    } else if has(file, "BEGIN CERTIFICATE-") {
        Some("the file contains no unencrypted PKCS#8, SEC1 or PKCS#1 key, but a certificate")
    } else {
        None
    }
}

fn has(file: &[u8], text: &str) -> bool {
    memmem::find(file, text.as_bytes()).is_some()
}
