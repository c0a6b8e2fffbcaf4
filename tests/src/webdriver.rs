//! Drives a headless Chromium with the WebDriver protocol of chromedriver.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cairn_compat_suite::http::Connection;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::patience::HANG_LIMIT;
use crate::skip;

const DRIVER: &str = "/usr/bin/chromedriver";
const BROWSER: &str = "/usr/bin/chromium";
/// How often a condition is checked until it holds.
const TRIES: u128 = HANG_LIMIT.as_millis() / TICK.as_millis();
const TICK: Duration = Duration::from_millis(50);
/// The folder in which the browser saves files.
const DOWNLOADS: &str = "downloads";
/// Without these options, Chromium calls hosts of its vendor at every start.
const QUIET: [&str; 7] = [
    "--headless=new",
    "--disable-gpu",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--hide-scrollbars",
];

/// The code of the Tab key for [`Browser::press_keys`].
pub const TAB: char = '\u{e004}';
/// The code of the Escape key.
pub const ESCAPE: char = '\u{e00c}';
/// The codes of the arrow keys: down, up, right and left.
pub const ARROWS: [char; 4] = ['\u{e015}', '\u{e013}', '\u{e014}', '\u{e012}'];

/// A browser with a new profile. It ends when the value is dropped.
#[derive(Debug)]
pub struct Browser {
    driver: Child,
    authority: String,
    session: String,
    home: TempDir,
}

impl Browser {
    /// Starts a browser. Returns `None` and reports the test as skipped if Chromium or its driver is not installed.
    ///
    /// # Panics
    /// The browser does not start.
    #[must_use]
    pub fn start() -> Option<Self> {
        for program in [DRIVER, BROWSER] {
            if !Path::new(program).exists() {
                skip::missing_tool(program);
                return None;
            }
        }
        let home = tempfile::tempdir().expect("the temporary directory is created");
        let downloads = std::fs::create_dir(home.path().join(DOWNLOADS));
        downloads.expect("the folder for downloads is created");
        let mut driver = Command::new(DRIVER)
            .arg("--port=0")
            .env("HOME", home.path())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("chromedriver starts");
        let printed = driver.stdout.take().expect("its output is a pipe");
        let mut lines = BufReader::new(printed).lines().map_while(Result::ok);
        // The first line has the port that was asked for, and a later one says:
        // ChromeDriver was started successfully on port 40123.
        let port = lines.find_map(|line| {
            let port = line.split_once("successfully on port ")?.1;
            port.trim_end_matches('.').parse::<u16>().ok()
        });
        std::thread::spawn(move || lines.for_each(drop));
        let mut browser = Self {
            driver,
            authority: format!("127.0.0.1:{}", port.expect("chromedriver names its port")),
            session: String::new(),
            home,
        };
        browser.session = browser.open_session();
        Some(browser)
    }

    fn open_session(&self) -> String {
        let mut arguments = QUIET.to_vec();
        // Chromium does not start as root with its sandbox.
        if rustix::process::geteuid().is_root() {
            arguments.push("--no-sandbox");
        }
        let folder = json!({ "download.default_directory": self.downloads() });
        let options = json!({ "binary": BROWSER, "args": arguments, "prefs": folder });
        // The servers of the tests have self-signed certificates.
        let wanted = json!({ "browserName": "chrome", "acceptInsecureCerts": true, "goog:chromeOptions": options });
        let asked = json!({ "capabilities": { "alwaysMatch": wanted } });
        let begun = self.call("POST", "/session", &asked);
        let id = begun.get("sessionId").and_then(Value::as_str);
        id.unwrap_or_else(|| panic!("no session: {begun}"))
            .to_owned()
    }

    fn call(&self, method: &str, path: &str, document: &Value) -> Value {
        let answer = self.try_call(method, path, document);
        answer.unwrap_or_else(|refusal| panic!("{method} {path}: {refusal}"))
    }

    /// Sends a command. The error is the answer of a driver that refuses it.
    fn try_call(&self, method: &str, path: &str, document: &Value) -> Result<Value, Value> {
        let body = match document {
            Value::Null => String::new(),
            document => document.to_string(),
        };
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: {}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n",
            self.authority,
            body.len()
        );
        let mut connection =
            Connection::open(&self.authority, HANG_LIMIT).expect("chromedriver answers");
        let response = connection.exchange(method, head.as_bytes(), body.as_bytes());
        let response = response.expect("chromedriver answers");
        let mut answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let value = answer.get_mut("value").map(Value::take);
        let value = value.unwrap_or_default();
        match response.status {
            200 => Ok(value),
            _ => Err(value),
        }
    }

    fn command(&self, method: &str, path: &str, document: &Value) -> Value {
        self.call(
            method,
            &format!("/session/{}{path}", self.session),
            document,
        )
    }

    /// The folder in which the browser saves files.
    #[must_use]
    pub fn downloads(&self) -> PathBuf {
        self.home.path().join(DOWNLOADS)
    }

    /// Waits until the browser has saved a file, and returns its content.
    ///
    /// # Panics
    /// There is no such file in time.
    #[must_use]
    pub fn saved(&self, name: &str) -> Vec<u8> {
        let path = self.downloads().join(name);
        for _ in 0..TRIES {
            // The file gets its name when it is complete.
            match std::fs::read(&path) {
                Ok(content) if !content.is_empty() => return content,
                _ => std::thread::sleep(TICK),
            }
        }
        panic!("the browser has not saved {}", path.display());
    }

    /// Opens a page.
    pub fn open(&self, url: &str) {
        self.command("POST", "/url", &json!({ "url": url }));
    }

    /// Changes the size of the window.
    pub fn resize(&self, width: u32, height: u32) {
        let size = json!({ "width": width, "height": height });
        self.command("POST", "/window/rect", &size);
    }

    /// Runs the body of a function in the page, and returns its result. The function may return a promise.
    pub fn run(&self, script: &str, arguments: &Value) -> Value {
        let document = json!({ "script": script, "args": arguments });
        self.command("POST", "/execute/sync", &document)
    }

    /// Waits until the page has an element, which an XPath names, and returns its reference.
    ///
    /// # Panics
    /// There is no such element in time. The message has the text of the page.
    pub fn find(&self, path: &str) -> String {
        let wanted = json!({ "using": "xpath", "value": path });
        for _ in 0..TRIES {
            let found = self.command("POST", "/elements", &wanted);
            let first = found.as_array().and_then(|found| found.first());
            if let Some(reference) = first
                .and_then(Value::as_object)
                .and_then(|one| one.values().next())
            {
                return reference.as_str().unwrap_or_default().to_owned();
            }
            std::thread::sleep(TICK);
        }
        let text = self.run("return document.body.innerText", &json!([]));
        panic!(
            "the page has no {path}:\n{}",
            text.as_str().unwrap_or_default()
        );
    }

    /// Clicks an element, as soon as it is there and nothing covers it.
    pub fn click(&self, path: &str) {
        self.act_on(path, "click", &json!({}));
    }

    /// Sends a command for an element. If the page replaces the element before the command arrives, it is found again.
    fn act_on(&self, path: &str, action: &str, document: &Value) {
        for _ in 0..TRIES {
            let element = self.find(path);
            let command = format!("/session/{}/element/{element}/{action}", self.session);
            let Err(refusal) = self.try_call("POST", &command, document) else {
                return;
            };
            let is_stale = refusal.get("error") == Some(&json!("stale element reference"));
            assert!(is_stale, "{action} of {path}: {refusal}");
            std::thread::sleep(TICK);
        }
        panic!("the page replaces {path} again and again");
    }

    /// Clicks the button with this text.
    pub fn press(&self, text: &str) {
        self.click(&format!("//button[normalize-space()='{text}']"));
    }

    /// Types into the input with this label.
    pub fn write(&self, label: &str, text: &str) {
        let label = format!("//label[normalize-space()='{label}']");
        let text = json!({ "text": text });
        self.act_on(&format!("//*[@id={label}/@for]"), "value", &text);
    }

    /// Presses keys one after the other, wherever the focus is.
    pub fn press_keys(&self, keys: &[char]) {
        let stroke = |key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let strokes: Vec<Value> = keys.iter().flat_map(stroke).collect();
        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": strokes });
        self.command("POST", "/actions", &json!({ "actions": [keyboard] }));
    }

    /// Returns a picture of the window, as PNG in base64.
    pub fn picture(&self) -> String {
        let picture = self.command("GET", "/screenshot", &Value::Null);
        picture.as_str().unwrap_or_default().to_owned()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // This ends the browser, which would otherwise outlive its driver.
        if let Ok(mut connection) = Connection::open(&self.authority, HANG_LIMIT) {
            let head = format!(
                "DELETE /session/{} HTTP/1.1\r\nhost: {}\r\n\r\n",
                self.session, self.authority
            );
            let _ = connection.exchange("DELETE", head.as_bytes(), b"");
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
