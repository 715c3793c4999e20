//! `cetcd usage`: what instances have used, and what that costs.

use anyhow::Result;
use serde_json::{Map, Value, json};

use super::{
    client::Client,
    output::{Format, items, print, say, text},
};

/// The most rows that one answer has.
const PAGE: usize = 1000;

const COLUMNS: [&str; 9] = [
    "Date",
    "InstanceId",
    "InstanceName",
    "MemberHours",
    "CpuHours",
    "MemoryHours",
    "DiskHours",
    "BackupHours",
    "Cost",
];
const HEADINGS: [&str; 9] =
    ["date", "id", "name", "member h", "core h", "GiB memory h", "GB disk h", "GB backup h", "cost"];

/// Shows usage by day and instance.
#[derive(Debug, clap::Args)]
pub struct Usage {
    /// ID of the instance [default: all instances]
    id: Option<String>,
    /// First day to report, in UTC [default: the first day of this month]
    #[arg(long, value_name = "DATE")]
    from: Option<String>,
    /// Last day to report [default: today]
    #[arg(long, value_name = "DATE")]
    to: Option<String>,
    /// Print CSV
    #[arg(long)]
    csv: bool,
}

/// Prints it.
pub fn run(client: &Client, usage: &Usage, format: Format) -> Result<()> {
    let mut wanted = Map::new();
    for (name, value) in [("From", &usage.from), ("To", &usage.to)] {
        if let Some(value) = value {
            wanted.insert(name.to_owned(), json!(value));
        }
    }
    if let Some(id) = &usage.id {
        wanted.insert("InstanceIds".to_owned(), json!([id]));
    }
    let answer = client.pages("DescribeEtcdUsage", &Value::Object(wanted), "Usage", PAGE)?;
    let rows = items(&answer["Usage"]);
    let cells = |row: &Value| COLUMNS.map(|column| text(&row[column])).to_vec();
    if usage.csv {
        say!("{}", COLUMNS.join(","))?;
        return rows.iter().try_for_each(|row| say!("{}", line(&cells(row))));
    }
    let mut table: Vec<Vec<String>> = rows.iter().map(cells).collect();
    let mut total = cells(&answer["Total"]);
    "total".clone_into(&mut total[0]);
    if let Some(currency) = answer["Currency"].as_str() {
        total[8] = format!("{} {currency}", total[8]);
    }
    table.push(total);
    let data = json!({ "Usage": rows, "Total": answer["Total"], "Currency": answer["Currency"] });
    print(format, &data, &HEADINGS, table)
}

/// A line of comma-separated values. A name may have commas, quotes, and for a spreadsheet the beginning of a formula.
fn line(cells: &[String]) -> String {
    let quoted = |cell: &String| {
        let is_formula = cell.starts_with(['=', '+', '-', '@']);
        let cell = if is_formula { format!("'{cell}") } else { cell.clone() };
        if cell.contains([',', '"', '\n']) { format!("\"{}\"", cell.replace('"', "\"\"")) } else { cell }
    };
    cells.iter().map(quoted).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_cell_and_no_formula() {
        let cells = ["plain", "a,b", "say \"hi\"", "=1+1"].map(str::to_owned);
        assert_eq!(line(&cells), r#"plain,"a,b","say ""hi""",'=1+1"#);
    }
}
