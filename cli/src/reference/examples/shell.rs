//! Splits shell code into simple commands, as far as the examples of the manual need it.

/// Returns the words of each command, without quotes, comments and redirections. A command substitution is a command
/// of its own, and leaves `$` in its word.
pub(super) fn commands(code: &str) -> Vec<Vec<String>> {
    let mut lexer = Lexer {
        rest: code,
        commands: Vec::new(),
    };
    while !lexer.rest.is_empty() {
        lexer.list();
    }
    lexer.commands
}

struct Lexer<'c> {
    rest: &'c str,
    commands: Vec<Vec<String>>,
}

impl Lexer<'_> {
    fn take(&mut self) -> Option<char> {
        let first = self.rest.chars().next()?;
        self.rest = &self.rest[first.len_utf8()..];
        Some(first)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Returns the text before `end`, and continues at `end`.
    fn until(&mut self, end: &str) -> String {
        let at = self.rest.find(end).unwrap_or(self.rest.len());
        let (before, rest) = self.rest.split_at(at);
        self.rest = rest;
        before.to_owned()
    }

    /// Whether the code continues with a placeholder such as `<disk id>` rather than a redirection.
    fn is_at_placeholder(&self) -> bool {
        let line = self.rest.lines().next().unwrap_or_default();
        let name = line.strip_prefix('<').and_then(|rest| rest.split_once('>'));
        name.is_some_and(|(name, _)| name.starts_with(char::is_alphabetic) && !name.ends_with(' '))
    }

    /// Reads commands up to a closing parenthesis or the end.
    fn list(&mut self) {
        let mut words = Vec::new();
        let mut here_document_end = None;
        while !self.rest.is_empty() && !self.skip(")") {
            if self.skip(" ") || self.skip("\t") || self.skip("\\\n") {
                continue;
            }
            if self.rest.starts_with('#') {
                self.until("\n");
            } else if self.skip("(") || self.skip("<(") {
                self.list();
            } else if self.skip("<<<") {
                self.operand();
            } else if self.skip("<<-") || self.skip("<<") {
                here_document_end = Some(format!("\n{}", self.operand()));
            } else if self.skip_redirection() {
                self.operand();
            } else if self.rest.starts_with('\n')
                && let Some(end) = here_document_end.take()
            {
                self.until(&end);
                self.skip(&end);
            } else if self.rest.starts_with(['\n', ';', '|', '&']) {
                self.take();
                self.finish(std::mem::take(&mut words));
            } else {
                words.push(self.word());
            }
        }
        self.finish(words);
    }

    fn skip_redirection(&mut self) -> bool {
        let operators = ["2>&", "2>>", "2>", "&>", ">&", ">>", ">", "<"];
        !self.is_at_placeholder() && operators.iter().any(|operator| self.skip(operator))
    }

    fn operand(&mut self) -> String {
        self.rest = self.rest.trim_start_matches(' ');
        self.word()
    }

    fn finish(&mut self, words: Vec<String>) {
        match words.as_slice() {
            [] => {}
            [program, .., script] if program == "ssh" && script.contains(' ') => {
                self.commands.extend(commands(script));
            }
            _ => self.commands.push(words),
        }
    }

    fn word(&mut self) -> String {
        let mut word = String::new();
        let mut is_quoted = false;
        loop {
            if self.skip("$(") {
                self.list();
                word.push('$');
            } else if self.skip("\"") {
                is_quoted = !is_quoted;
            } else if self.skip("\\") {
                word.extend(self.take().filter(|escaped| *escaped != '\n'));
            } else if !is_quoted && self.skip("'") {
                word += &self.until("'");
                self.take();
            } else if !is_quoted && self.is_at_placeholder() {
                word += &self.until(">");
                word.extend(self.take());
            } else if self.rest.is_empty()
                || (!is_quoted && self.rest.starts_with(|sign| " \t\n;|&()<>".contains(sign)))
            {
                return word;
            } else {
                word.extend(self.take());
            }
        }
    }
}
