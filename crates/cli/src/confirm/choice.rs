//! Lists the choices for a missing argument, and lets a person pick one.

use anyhow::{Context, Result};
use console::Term;

use super::{read_answer, should_prompt, write_to_terminal};
use crate::{
    Global,
    output::{self, Ui, inform},
};

/// Whether to ask for a choice. Never with `--yes`, because the choice would then be carried out without confirmation.
pub fn can_prompt(global: &Global) -> bool {
    should_prompt(global.yes)
}

/// Prints the choices for a caller who cannot be asked.
pub fn list(ui: &Ui, headings: &[&str], rows: Vec<Vec<String>>) {
    inform!(ui, "{}\n", output::table(headings, rows, &Term::stderr()));
}

/// Prints the choices with numbers, and returns the index of the one that the person typed. None is preselected.
pub fn ask(ui: &Ui, question: &str, headings: &[&str], rows: Vec<Vec<String>>) -> Result<usize> {
    let count = rows.len();
    let numbered = rows.into_iter().zip(1_usize..).map(|(row, number)| [vec![number.to_string()], row].concat());
    let table = output::table(&[&["#"], headings].concat(), numbered.collect(), &Term::stderr());
    write_to_terminal(&format!("{}\n", ui.format_message(&table)))?;

    let typed = read_answer(ui, &format!("{question} Type its number:"))?;
    parse_choice_index(&typed, count)
        .with_context(|| format!("nothing was changed. The answer must be a number from 1 to {count}"))
}

fn parse_choice_index(typed: &str, count: usize) -> Option<usize> {
    typed.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_number_chooses() {
        assert_eq!(["1", "3"].map(|typed| parse_choice_index(typed, 3)), [Some(0), Some(2)]);
        assert_eq!(["", "0", "4", "y", "-1"].map(|typed| parse_choice_index(typed, 3)), [None; 5]);
    }
}
