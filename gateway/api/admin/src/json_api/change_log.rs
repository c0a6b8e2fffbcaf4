//! `/v1/change-log`: how much the change log has and keeps.

use cairn_api::changes::ChangeLog;
use cairn_api::routes;

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn show(call: Call<routes::ChangeLog>) -> ApiResult<ChangeLog> {
    Ok(call.service.cluster().change_log().await?)
}

pub(super) async fn limit(call: Call<routes::KeepChanges>) -> ApiResult<ChangeLog> {
    let limits = call.document("limits of the change log")?;
    Ok(call.service.cluster().keep_changes(limits).await?)
}

#[cfg(test)]
mod tests {
    use cairn_api::changes::Change;
    use cairn_service::changes::line;
    use cairn_wire::metadata::{ChangeRecord, ObjectLock};
    use serde_json::{Value, json};

    /// The service writes the lines with a type of its own, because logs of receipts store them.
    #[test]
    fn the_message_has_every_field_of_a_line() {
        let text = || "a".to_owned();
        let record = ChangeRecord {
            bucket_name: text(),
            key: "a".into(),
            etag: text(),
            annotation: text(),
            renamed_from: "a".into(),
            renamed_to: "a".into(),
            commit_index: 1,
            commit_count: 1,
            node: 1,
            disk: "a".into(),
            principal: text(),
            request: text(),
            setting: 1,
            lock: Some(ObjectLock::default()),
            digest: vec![b'a'; 33].into(),
            changes: 1,
            written: 1,
            account: text(),
            record: 1,
            name: text(),
            quota: Some(cairn_wire::metadata::Quota::default()),
            generation: 1,
            ..ChangeRecord::default()
        };
        let line = line::of_change(&record);
        let message = json!(serde_json::from_str::<Change>(&line).unwrap());
        let names =
            |value: &Value| -> Vec<String> { value.as_object().unwrap().keys().cloned().collect() };
        assert_eq!(
            names(&message),
            names(&serde_json::from_str(&line).unwrap())
        );
    }
}
