//! Actions that return a list page by page.

use cetcd_api::{Action, Field, Record, actions, structures};

use crate::List;

/// An action that returns a list page by page.
pub trait Paged: Action {
    /// The type of the list's items.
    type Item: Clone;
    /// The type of the response's field that has the items.
    type List: List<Item = Self::Item>;
    /// That field.
    const ITEMS: Field<Self::Response, Self::List>;
    /// The number of items to request at a time.
    const PAGE_SIZE: usize;

    /// The parameters that select the page with this index, which starts at 0.
    fn page(index: usize) -> [(&'static str, usize); 2];
}

macro_rules! paged {
    (@position offset, $index:ident) => { $index * Self::PAGE_SIZE };
    (@position page, $index:ident) => { $index + 1 };
    ($($action:ident: $items:ident as $list:ty, $position:ident, $limit:ident = $size:literal;)*) => {$(
        impl Paged for actions::$action {
            type Item = <$list as List>::Item;
            type List = $list;
            const ITEMS: Field<Self::Response, $list> = <Self::Response as Record>::FIELD.$items;
            const PAGE_SIZE: usize = $size;

            fn page(index: usize) -> [(&'static str, usize); 2] {
                let fields = <Self::Request as Record>::FIELD;
                [(fields.$position.name, paged!(@position $position, index)), (fields.$limit.name, Self::PAGE_SIZE)]
            }
        }
    )*};
}

paged! {
    DescribeEtcdBackups: backups as Vec<structures::EtcdBackup>, offset, limit = 100;
    DescribeEtcdDeletedInstances: instances as Vec<structures::EtcdDeletedInstance>, offset, limit = 50;
    DescribeEtcdEvents: events as Option<Vec<structures::EtcdEvent>>, offset, limit = 100;
    DescribeEtcdInstances: etcds as Option<Vec<structures::Etcd>>, offset, limit = 50;
    DescribeEtcdRoles: roles as Option<Vec<structures::EtcdRole>>, offset, limit = 100;
    DescribeEtcdUsage: usage as Option<Vec<structures::EtcdUsage>>, offset, limit = 1000;
    DescribeEtcdUsers: users as Option<Vec<structures::EtcdUser>>, offset, limit = 100;
    DescribeRoleList: list as Option<Vec<structures::RoleInfo>>, page, rp = 200;
    ListGroups: group_info as Option<Vec<structures::GroupInfo>>, page, rp = 200;
    ListPolicies: list as Option<Vec<structures::StrategyInfo>>, page, rp = 200;
}
