//! Random changes of a few users and groups, with their policies and access keys.

use cairn_tests::sites::iam;

use super::{Client, STAFF, element};

impl Client {
    pub(super) async fn change_users(&mut self) -> Option<()> {
        let user = format!("UserName={STAFF}{}", self.random.below(3));
        let group = format!("GroupName={STAFF}{}", self.random.below(2));
        let managed = "PolicyArn=arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess";
        let number = self.random.next_u64();
        let command = match self.random.below(20) {
            0..3 => format!("CreateUser {user}"),
            3 => format!("DeleteUser {user}"),
            4 => format!("CreateGroup {group}"),
            5 => format!("DeleteGroup {group}"),
            6 => format!("AddUserToGroup {user} {group}"),
            7 => format!("RemoveUserFromGroup {user} {group}"),
            8 => format!("AttachUserPolicy {user} {managed}"),
            9 => format!("DetachUserPolicy {user} {managed}"),
            10 => format!("TagUser {user} Tags.member.1.Key=n Tags.member.1.Value={number}"),
            11 => format!("UpdateUser {user} NewUserName={STAFF}{}", number % 3),
            12..14 => {
                let policy = iam::permission(&["a"]);
                format!("PutUserPolicy {user} PolicyName=p{number:016x} PolicyDocument={policy}")
            }
            14..16 => return self.delete_policy(&user).await,
            16..18 => return self.create_key(&user).await,
            _ => return self.delete_key(&user).await,
        };
        self.change("user or group", iam::call(&command))
            .await
            .map(drop)
    }

    async fn create_key(&mut self, user: &str) -> Option<()> {
        let call = iam::call(&format!("CreateAccessKey {user}"));
        let answer = self.change("access key", call).await?;
        self.ledger
            .state()
            .keys
            .push(iam::created_key(&answer).unwrap());
        Some(())
    }

    async fn delete_key(&mut self, user: &str) -> Option<()> {
        let listed = self
            .send(iam::call(&format!("ListAccessKeys {user}")))
            .await?;
        let id = element(&listed, "AccessKeyId")?;
        self.revoke(&format!("DeleteAccessKey {user} AccessKeyId={id}"), id)
            .await
    }

    async fn delete_policy(&mut self, user: &str) -> Option<()> {
        let listed = self
            .send(iam::call(&format!("ListUserPolicies {user}")))
            .await?;
        let name = element(&listed, "member")?;
        self.revoke(&format!("DeleteUserPolicy {user} PolicyName={name}"), name)
            .await
    }

    async fn revoke(&mut self, command: &str, name: String) -> Option<()> {
        self.change("revocation", iam::call(command)).await?;
        self.ledger.state().revoked.insert(name, self.receipt());
        Some(())
    }
}
